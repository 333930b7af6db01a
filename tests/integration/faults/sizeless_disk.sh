#!/bin/sh
#
# Puts the data directory on ramfs, which reports a size of zero. The node must
# not treat it as a full disk.

. "$(dirname "$0")/../lib/lib.sh"

need_fuse

mkdir "$WORK/disk"
mount -t ramfs ramfs "$WORK/disk" 2>"$OUTPUT" ||
	skip_all "no ramfs can be mounted here"
track_mount "$WORK/disk"
DATA=$WORK/disk/data

has_free_space() {
	[ "$(limit stat -f -c %a "$MNT")" -gt 0 ]
}

must "the node starts" start_node
check "a write succeeds" in_shell sh 'echo v >"$1/key"' "$MNT"
check "the value is there" holds "$MNT/key" v
check "df shows free space" poll has_free_space

finish
