#!/bin/sh
#
# Copies a removed tree back on a disk that is too full to keep both, as a
# revert does. The hold must save the files that are yet to be read.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/history_lib.sh"

need_fuse
[ "$(id -u)" = 0 ] || skip_all "only root can mount a small file system"
M=$WORK/m1
DISK=$WORK/d1
CALL_LIMIT=$((CALL_LIMIT * 4)) # One command writes 500 MiB.

# write_files DIRECTORY COUNT
write_files() {
	in_shell sh 'mkdir "$1" && for i in $(seq "$2"); do
		dd if=/dev/urandom of="$1/$i" bs=1M count=10 status=none || exit; done' "$M/$1" "$2"
}

# leave_free MIB: fills the disk with other data.
leave_free() {
	more=$(($(df --output=avail -B1M "$DISK" | tail -n 1) - $1))
	[ "$more" -le 0 ] || fallocate -l "${more}M" "$DISK/ballast$1"
}

restart() {
	stop_node_of 1 && launch_node 1 && node_serves 1
}

mkdir "$DISK"
mount -t tmpfs -o size=3g,mode=700 tmpfs "$DISK" && track_mount "$DISK"
must "a node starts" start_cluster 1
check "an unrelated directory is written" write_files other 10
early=$(cat "$M/.revision")
check "the unrelated directory is removed" limit rm -r "$M/other"
check "500 MiB are written" write_files big 50
sums=$(in_shell sh 'cksum "$1"/big/*' "$M")
before=$(cat "$M/.revision")
check "the 500 MiB are removed" limit rm -r "$M/big"
check "the history takes both removals" poll not history_at_most $((600 << 20))
echo "$before" >"$M/.ctl/hold"
check "the node restarts during the hold" restart
check "other data leaves less than a third of the disk free" leave_free 900
check "the held tree is copied back" limit cp -r "$M/.rev/$before/big" "$M/big"
check "the copy is whole" is "$sums" in_shell sh 'cksum "$1"/big/*' "$M"
check "other history makes way for the held tree" \
	poll fails_with "too large|No data" limit cksum "$M/.rev/$early/other/1"
check "the disk gets fuller" leave_free 300
check "the held tree is still whole" limit diff -r "$M/.rev/$before/big" "$M/big"
check ".rev lists no held tree" lacks "19[67]" limit ls "$M/.rev"
echo 0 >"$M/.ctl/hold"
check "the history shrinks once the hold ends" poll history_at_most $((450 << 20))

check "the node stops" stop_cluster
rm "$DISK"/ballast*
check "its records are consistent" "$HUFFCTL" check --data-dir "$DISK"
finish
