#!/bin/sh
#
# Checks that deleted data does not take the space that writes need on a small
# disk, although it is less than COMPACTION_REMOVED_BYTES_MIN allows.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse
[ "$(id -u)" = 0 ] || skip_all "only root can mount a small file system"
M=$WORK/m1
DISK=$WORK/d1

# write_file MIB
write_file() {
	limit dd if=/dev/urandom of="$M/file" bs=1M count="$1" status=none
}

database_is_small() {
	[ "$(status_field 1 db-bytes)" -lt $((64 << 20)) ]
}

mkdir "$DISK"
mount -t tmpfs -o size=2g,mode=700 tmpfs "$DISK" && track_mount "$DISK"
must "a node starts" start_cluster 1 --history-retention 0
must "a large file is written" write_file 280
sleep 3 # A compaction that is still running could free the space by chance.
must "the disk shrinks" poll mount -o remount,size=600m "$DISK"
check "the disk does not count as full" poll holds "$M/.health" ok
check "the file is removed" limit rm "$M/file"
check "the idle node frees its space" poll database_is_small
check "a smaller file fits" write_file 100
check "the node stops" stop_cluster
finish
