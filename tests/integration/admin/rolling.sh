#!/bin/sh
#
# A rolling restart: each node of three is stopped and started again, while
# programs write and read on the mounts of the two others. No call fails.
#
# Usage: rolling.sh [ROUNDS]
#   from 5 rounds on, alone on the machine, with the time-outs that
#   the nodes have by themselves

# shellcheck source=tests/integration/lib/lib.sh
. "$(dirname "$0")/../lib/lib.sh"
# shellcheck source=tests/integration/lib/cluster_lib.sh
. "$(dirname "$0")/../lib/cluster_lib.sh"
# shellcheck source=tests/integration/lib/rolling_lib.sh
. "$(dirname "$0")/../lib/rolling_lib.sh"

need_fuse
ROUNDS=${1:-1}
[ "$ROUNDS" -lt 5 ] || NODE_OPTIONS=

# One that leads at the time lets another one lead before anything else.
hands_over() {
	grep -E 'stopping|handed-over|stopped' "$WORK/n$1.log" | tail -n 3 |
		grep -o 'stopping\|handed-over\|stopped' |
		tr '\n' ' ' >"$WORK/order"
	cat "$WORK/order"
	[ "$(cat "$WORK/order")" = "stopping handed-over stopped " ]
}

check "three nodes" start_cluster 3
[ "$FAILED" = 0 ] || finish
round=0
while [ "$round" -lt "$ROUNDS" ] && [ "$FAILED" = 0 ]; do
	round=$((round + 1))
	for i in 1 2 3; do
		# Two followers, and always a leader.
		[ "$i" = 3 ] || check "n$i leads" transfer_leadership_to "$i"
		restart_under_load "$i" "r$round.n$i"
		[ "$i" = 3 ] || check "it had handed over first" hands_over "$i"
	done
done
for i in 1 2 3; do
	check "n$i has every line once" is_complete "$WORK/m$i/log"
done
check "all stop" stop_cluster

finish
