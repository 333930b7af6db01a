#!/bin/sh
#
# Cuts off a node with --join while it catches up, until the leader gives it up. It
# must ask again. Once it has been a member, it must not return after a removal.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/net_lib.sh"
. "$(dirname "$0")/../lib/slow_link_lib.sh"

need_fuse
need_net 3

is_listed() {
	limit grep -qF "$(address_of 3)" "$WORK/m1/.members"
}

is_catching_up() {
	[ "$(link_bytes)" -gt 2000000 ]
}

# Watches for longer than the 30 s for which a node pauses before it asks again.
stays_out() {
	end_ms=$(($(now_ms) + 40000))
	while [ "$(now_ms)" -lt "$end_ms" ]; do
		! is_listed && ! has_ended "$(pid_of 3)" || return 1
		sleep 0.5
	done
}

must "two nodes start" start_cluster 2
must "files are written" copy_to 1 16
must "the link of n3 is slow" set_rate 8
launch_third
must "n3 begins to catch up" poll is_catching_up
must "n3 is cut off" alone 3
must "the leader has added n3" is_listed
must "the leader gives n3 up" poll not is_listed
must "the link returns" eval 'set_rate 1000 && heal'
check "a node that the leader has given up joins after the outage" poll is_connected 1 3
must "n3 serves" poll limit cmp "$WORK/m1/16" "$WORK/m3/16"

# The kill loses what n3 has applied but not flushed, and hides the removal from it.
must "n3 is killed" kill_node_of 3
must "n3 is removed" poll limit rmdir "$WORK/m1/.join/$(address_of 3)"
launch_third
check "a member that was killed and then removed does not rejoin" stays_out
must "n3 learns of its removal" node_becomes 3 removed
must "n3 is killed again" kill_node_of 3
launch_third
check "a member that was removed and then killed does not rejoin" stays_out
check "all stop" stop_cluster
check_net_gone

finish
