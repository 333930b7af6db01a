#!/bin/sh
#
# Lets an ordinary user count by compare-and-swap on three nodes, while the leader
# is killed again and again. No number may be lost or given twice.
#
# Usage: counters.sh KILLS [OPTION...]

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse
[ "$(id -u)" = 0 ] || skip_all "needs root"
KILLS=$1
shift
NODE_OPTIONS="--request-timeout 30s --election-timeout 1000ms $*"
chmod 755 "$WORK"

has_counted() {
	[ "$(grep -c '^ok' "$WORK/numbers")" -ge "$1" ]
}

counts_on() {
	poll has_counted "$(($(grep -c '^ok' "$WORK/numbers") + 50))"
}

find_leader() {
	LEADER=$(leader_number 1 2 3)
}

repeated_numbers() {
	has_counted 1 && sed -n 's/^ok //p' "$WORK/numbers" | sort | uniq -d
}

# Only a call that a kill has cut off may have taken a number without saying so.
has_lost_numbers() {
	cut -d ' ' -f 2 "$WORK/numbers" >"$WORK/taken" &&
		highest=$(limit cat "$WORK/m1/counter") && [ "$highest" -gt 0 ] || return 2
	seq "$highest" | grep -vxFf "$WORK/taken"
}

is_not_above_counter() {
	[ "$(sed -n 's/^ok //p' "$WORK/numbers" | sort -n | tail -n 1)" -le "$(limit cat "$WORK/m1/counter")" ]
}

must "three nodes start" start_cluster 3
must "the user has a counter" in_shell sh 'printf 0 >"$1" && chown 65534 "$1"' "$WORK/m1/counter"
: >"$WORK/numbers"
timeout "$TEST_TIMEOUT" "$(dirname "$0")/../lib/swap.py" count "$WORK/stop" "$WORK"/m[123]/counter \
	>>"$WORK/numbers" &
COUNTERS=$!
track_pid "$COUNTERS"

for kill in $(seq "$KILLS"); do
	must "the counters count" counts_on
	must "a node leads" poll find_leader
	must "the leader is killed" kill_node_of "$LEADER"
	check "the counters go on after kill $kill" counts_on
	launch_node "$LEADER"
	must "the killed node returns" node_serves "$LEADER"
done
: >"$WORK/stop"
check "the counters meet only documented errors" wait "$COUNTERS"
untrack_pid "$COUNTERS"
check "no number was given twice" is "" repeated_numbers
check "no number was lost" not has_lost_numbers
check "the counter has reached the highest number given" is_not_above_counter
echo "# $(grep -c '^ok' "$WORK/numbers") numbers, $(grep -c '^unknown' "$WORK/numbers") unknown outcomes"

check "the nodes stop" stop_cluster
finish
