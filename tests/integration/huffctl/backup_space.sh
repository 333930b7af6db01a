#!/bin/sh
#
# Tests that a backup goes neither into the mount nor into the disk space that the
# node or its history needs.

. "$(dirname "$0")/../lib/lib.sh"

need_fuse
[ "$(id -u)" = 0 ] || skip_all "a small disk needs root"
DISK=$WORK/disk
DATA=$DISK/data
mkdir "$DISK" && mount -t tmpfs -o size=1g tmpfs "$DISK" && track_mount "$DISK" || exit 1

snapshot() {
	limit "$HUFFCTL" snapshot "$@" --mount "$MNT"
}

# leave_free MEBIBYTES: has another file take the rest of the disk.
leave_free() {
	rm -f "$DISK/else" && free=$(df --output=avail -B1M "$DISK" | tail -n 1) &&
		fallocate -l "$((free - $1))M" "$DISK/else"
}

has_limit() {
	is "$1" status_of history-max-bytes
}

must "a node starts" start_node --disk-reserve 32M
must "it has a file of 4 MiB" in_shell sh 'head -c 4M /dev/urandom >"$1/file"' "$MNT"

ln -s "$MNT" "$WORK/link"
check "save refuses a file in the mount" \
	exits_with 2 "inside the mount" snapshot save "$MNT/backup"
check "save refuses a link to the mount" \
	exits_with 2 "inside the mount" snapshot save "$WORK/link/backup"
check "rotate refuses a directory in the mount" \
	exits_with 2 "inside the mount" snapshot rotate "$MNT/backups"
check "the refused backups have created nothing" is file limit ls -A "$MNT"
check "save refuses a redirection into the mount" exits_with 2 "inside the mount" \
	eval 'snapshot save - >"$MNT/backup"'

leave_free 100
check "a small tree is backed up to a disk that is 90 % full" snapshot rotate "$DISK/backups"
BEFORE=$(ls -A "$DISK/backups")
leave_free 66
check "rotate leaves the node twice its reserve" \
	exits_with 1 "that the node needs" snapshot rotate --keep 1 "$DISK/backups"
check "the refused rotation has changed no file" is "$BEFORE" ls -A "$DISK/backups"
check "save leaves the node twice its reserve" \
	exits_with 1 "that the node needs" snapshot save "$DISK/backup"
check "a full disk of the node does not stop a backup to another" snapshot save "$WORK/backup"

# A hole counts as used, but takes no time to write.
leave_free 257
check "the history has its least automatic limit" poll has_limit 268435456
check "the tree outgrows that limit" limit truncate -s 300M "$MNT/large"
check "a backup of a large tree leaves a quarter of the disk" \
	exits_with 1 "256 MiB that undoing a large removal needs" snapshot save "$DISK/backup"
leave_free 280
check "a backup of a large tree may use the rest" snapshot save "$DISK/backup"
leave_free 200
check "the history gets a fixed limit" \
	limit "$HUFFCTL" config set --mount "$MNT" --yes history-bytes 256M
check "a fixed limit needs no quarter" snapshot save "$DISK/backup"

finish
