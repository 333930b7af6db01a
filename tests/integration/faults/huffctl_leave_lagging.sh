#!/bin/sh
#
# Checks that no member leaves while the others would need a voter that lags.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/setup_lib.sh"

need_fuse
need_bad_disk

M1=$(mount_of 1)

write() {
	in_shell sh 'echo value >>"$1/key"' "$M1"
}

remove() {
	limit "$HUFFCTL" member remove "$(address_of "$1")" --mount "$M1"
}

set_up_three() {
	init_node 1 && join_node 2 && (export LD_PRELOAD="$NODE_PRELOAD" && join_node 3) &&
		poll sees 1 3 3 && poll sees 2 3 3
}

# Node 3 stays online, but stores no more entries.
lag() {
	echo LOG >"$SLOWSYNC" && write && write
}

must "three nodes start, and one lags" eval 'set_up_three && lag'
must "a follower cannot leave" stays 2 75 "has not caught up"
must "writes continue" write
check "the leader cannot leave" stays 1 75 "has not caught up"
check "member remove refuses" exits_with 75 "has not caught up" remove 2
rm "$SLOWSYNC"
check "the follower leaves once the voter has caught up" poll leaves 2
check "it joins again, and the voter lags again" eval 'join_node 2 && lag'
check "the voter that lags can be removed" remove 3
check "writes continue without it" write

finish
