#!/bin/sh
#
# Kills the leader while a follower appends, and checks that every acknowledged
# line is stored exactly once. Then checks that a minority refuses reads and
# writes.
#
# Usage: failover.sh [ROUNDS]
#
# With 20 rounds or more, the nodes use their default timeouts, and the test
# also bounds the failover time and the time until a minority refuses a call.

TEST_TIMEOUT=${TEST_TIMEOUT:-1200}
. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse
ROUNDS=${1:-3}
GAP_MS_MAX=3000
GAP_MS_MEDIAN_MAX=1000
ROUNDS_OF_MEDIAN=20
BOUND_MS=11000 # The request timeout of 10 s, plus a second.
NODE_OPTIONS="$RELAXED_OPTIONS --request-timeout 10s"
[ "$ROUNDS" -lt "$ROUNDS_OF_MEDIAN" ] || NODE_OPTIONS=

# append FILE: appends numbered lines until $WORK/stop exists. Records each
# acknowledged line with its start and end time, and any unexpected error.
append() {
	n=0
	while [ ! -e "$WORK/stop" ]; do
		n=$((n + 1))
		begin=$(now_ms)
		if echo "$ROUND.$n" 2>"$WORK/complaint" >>"$1"; then
			echo "$ROUND.$n" >>"$WORK/acknowledged"
			echo "$begin $(now_ms)" >>"$WORK/times"
		fi
		grep -vE "Read-only file system|timed out" \
			"$WORK/complaint" >>"$WORK/unexpected"
	done
}

is_complete() {
	sort "$WORK/acknowledged" >"$WORK/wanted"
	limit sort "$1" >"$WORK/found" || return 1
	uniq -d "$WORK/found" | grep . && return 1
	comm -23 "$WORK/wanted" "$WORK/found" | grep . && return 1
	echo "$(wc -l <"$WORK/wanted") lines"
}

has_grown() {
	[ "$(wc -l <"$WORK/acknowledged")" -gt "$1" ]
}

# gap_ms KILLED DEAD: prints the time from just before the kill to the first
# acknowledged append that began after the leader had exited.
gap_ms() {
	awk -v killed="$1" -v dead="$2" '$1 >= dead { print $2 - killed; exit }' \
		"$WORK/times"
}

# gap_is_below PERCENT MS: checks that percentile of the gaps of all rounds.
gap_is_below() {
	sort -n "$WORK/gaps" | awk -v percent="$1" -v limit="$2" '
		{ gaps[NR] = $1 }
		END {
			found = gaps[int((NR - 1) * percent / 100) + 1]
			print found " ms, of " NR
			exit !(NR > 0 && found < limit)
		}'
}

# Waits until another line is acknowledged.
makes_progress() {
	poll has_grown "$(wc -l <"$WORK/acknowledged")"
}

: >"$WORK/acknowledged"
: >"$WORK/unexpected"
: >"$WORK/gaps"
must "three nodes start" start_cluster 3
ROUND=0
while [ "$ROUND" -lt "$ROUNDS" ] && [ "$FAILED" = 0 ]; do
	ROUND=$((ROUND + 1))
	leader=$(leader_number 1 2 3)
	follower=$((leader % 3 + 1))
	rm -f "$WORK/stop" "$WORK/times"
	append "$WORK/m$follower/log" &
	appender=$!
	track_pid "$appender"
	check "round $ROUND: lines are appended at n$follower" makes_progress
	killed=$(now_ms)
	check "round $ROUND: the leader n$leader is killed" kill_node_of "$leader"
	dead=$(now_ms)
	check "round $ROUND: an append completes" makes_progress
	check "round $ROUND: an append that began after the kill completes" \
		makes_progress
	: >"$WORK/stop"
	wait "$appender"
	untrack_pid "$appender"
	gap_ms "$killed" "$dead" >>"$WORK/gaps"
	echo "# after $(tail -n 1 "$WORK/gaps") ms"
	launch_node "$leader"
	check "round $ROUND: the killed node comes back" node_serves "$leader"
	for i in 1 2 3; do
		check "round $ROUND: n$i has every line once" \
			is_complete "$WORK/m$i/log"
	done
done
if [ "$ROUNDS" -ge "$ROUNDS_OF_MEDIAN" ]; then
	check "every gap was short" gap_is_below 100 "$GAP_MS_MAX"
	echo "# at most $(head -n 1 "$OUTPUT")"
	check "the median gap was short" gap_is_below 50 "$GAP_MS_MEDIAN_MAX"
	echo "# median $(head -n 1 "$OUTPUT")"
fi
check "no append failed with an unexpected error" test ! -s "$WORK/unexpected"

# ---- A minority -------------------------------------------------------

check "a value is written" in_shell sh 'echo safe >"$1/k"' "$WORK/m1"
check "a node is killed" kill_node_of 2
check "a second node is killed" kill_node_of 3
in_time() {
	if [ "$ROUNDS" -ge "$ROUNDS_OF_MEDIAN" ]; then
		within "$BOUND_MS" "$@"
	else
		"$@"
	fi
}
has_no_quorum() {
	status_field 1 quorum | grep -q '^no'
}
check ".status reports no quorum" poll has_no_quorum
check_if_inspectable "a write is refused" in_time fails_with "Read-only file system" \
	in_shell bash 'echo v >"$1/k"' "$WORK/m1"
check_if_inspectable ".error says why" limit grep -Eq \
	'(change|write) /k: not applied: no leader for [0-9.]+s; 1 of 3 voters reachable: n1 ok, n2 connection refused, n3 connection refused' \
	"$WORK/m1/.error"
check "a read times out" in_time fails_with "timed out" \
	limit cat "$WORK/m1/k"
check ".error says why" limit grep -Eq \
	': freshness not proved: no leader for ' "$WORK/m1/.error"
check ".status is still there" status_field 1 state
back() {
	launch_node 2 && node_serves 2 && node_serves 1
}
check "service resumes when a second node returns" back
check "nothing was changed" holds "$WORK/m1/k" safe
check "a write succeeds" in_shell sh 'echo on >"$1/k"' "$WORK/m2"
check "the other node reads it" holds "$WORK/m1/k" on
check "all stop" stop_cluster

finish
