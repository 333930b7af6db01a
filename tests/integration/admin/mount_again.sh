#!/bin/sh
#
# Checks that a start right after an unmount waits for the old daemon to close
# the data directory, however slow its disk is. umount(8) does not wait for the
# daemon.

. "$(dirname "$0")/../lib/lib.sh"

need_fuse
need_bad_disk

# unmount_and_start SECONDS: unmounts and starts again while syncs hang for that
# long.
unmount_and_start() {
	old=$NODE_PID
	in_shell sh 'head -c 10M /dev/urandom >"$1/value"' "$MNT" &&
		: >"$SLOWSYNC" && limit fusermount3 -u "$MNT" || return 1
	launch --bootstrap
	sleep "$1"
	rm "$SLOWSYNC"
	wait "$old" || return 1
	untrack_pid "$old"
	wait_for_state leader
}

must "the node starts" start_node
check "it starts right after an unmount" unmount_and_start 0
check "it waits for a slow stop" unmount_and_start 3
check "a running daemon is not waited for" within 10000 \
	exits_with 6 "in use by process $NODE_PID" \
	limit "$HUFFCTL" verify --data-dir "$DATA"
check "the node is unmounted" limit fusermount3 -u "$MNT"
check "huffctl waits for it too" limit "$HUFFCTL" verify --data-dir "$DATA"
check "the daemon has exited with status 0" ends_with 0

finish
