#!/bin/sh
#
# Pauses the leader, and lets each follower ask for the other to lead. The two
# requests must not pass the leadership back and forth.
#
# Usage: opposing_transfers.sh [ROUNDS]

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse
NODE_OPTIONS="--request-timeout 30s"
# One election replaces the leader, and each request causes one. Votes may split.
ELECTIONS_MAX=6

# transfer I J: asks node I to make node J the leader.
transfer() {
	in_shell bash 'echo "$2" >"$1" && echo done' "$WORK/m$1/.leader" "$(address_of "$2")" \
		>"$WORK/result$1" 2>&1
}

# EBUSY means that the leader was just running the other transfer.
has_definite_result() {
	cat "$WORK/result$1"
	grep -qE '^done$|Resource temporarily unavailable$|Device or resource busy$' "$WORK/result$1"
}

must "three nodes start" start_cluster 3
for round in $(seq "${1:-10}"); do
	must "n1 leads" eval 'all_connected 1 2 3 && poll transfer 1 1 && node_serves 2 && node_serves 3'
	term=$(status_field 1 term)
	must "the leader is paused" freeze "$(pid_of 1)"
	transfer 2 3 &
	transfer 3 2
	wait "$!"
	kill -CONT "$(pid_of 1)"
	must "n1 returns" node_serves 1
	elections=$(($(status_field 1 term) - term))
	echo "# $elections elections"
	check "round $round: opposing transfers cause few elections" test "$elections" -le "$ELECTIONS_MAX"
	for node in 2 3; do
		check "round $round: the transfer on n$node ends with 0, EAGAIN or EBUSY" has_definite_result "$node"
	done
done
check "all stop" stop_cluster

finish
