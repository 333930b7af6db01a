#!/bin/sh
#
# Tests a rolling restart: each of three nodes is stopped and started while
# clients write and read on the other two. No call may fail.
#
# Usage: rolling.sh [ROUNDS]
#
# With 5 rounds or more, the nodes use their default timeouts, so the test needs
# the machine to itself.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/rolling_lib.sh"

need_fuse
ROUNDS=${1:-1}
[ "$ROUNDS" -lt 5 ] || NODE_OPTIONS=

# Checks in the log that a stopping leader first transferred leadership.
transferred_before_stopping() {
	grep -E 'stopping|handed-over|stopped' "$WORK/n$1.log" | tail -n 3 |
		grep -o 'stopping\|handed-over\|stopped' |
		tr '\n' ' ' >"$WORK/order"
	cat "$WORK/order"
	[ "$(cat "$WORK/order")" = "stopping handed-over stopped " ]
}

must "three nodes start" start_cluster 3
round=0
while [ "$round" -lt "$ROUNDS" ] && [ "$FAILED" = 0 ]; do
	round=$((round + 1))
	for i in 1 2 3; do
		# Restart n1 and n2 as the leader, and n3 as a follower.
		[ "$i" = 3 ] || check "n$i leads" transfer_leadership_to "$i"
		restart_under_load "$i" "r$round.n$i"
		[ "$i" = 3 ] || check "it transferred leadership first" \
			transferred_before_stopping "$i"
	done
done
for i in 1 2 3; do
	check "n$i has every line once" is_complete "$WORK/m$i/log"
done
check "all stop" stop_cluster

finish
