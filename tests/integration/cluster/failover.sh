#!/bin/sh
#
# The leader is killed while a follower appends: every line that was
# acknowledged is there once. A minority refuses.
#
# Usage: failover.sh [ROUNDS]
#
# With 20 rounds or more all nodes have the settings that they have by themselves,
# and it is judged how long the gap is and how soon a minority refuses.

# shellcheck source=tests/integration/lib/lib.sh
STORY_LIMIT=${STORY_LIMIT:-1200}
. "$(dirname "$0")/../lib/lib.sh"
# shellcheck source=tests/integration/lib/cluster_lib.sh
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse
ROUNDS=${1:-3}
GAP_MS_MAX=3000
GAP_MS_MEDIAN_MAX=1000
ROUNDS_OF_MEDIAN=20
BOUND_MS=11000 # The request timeout, 10 s, and one more.
NODE_OPTIONS="$PATIENT_OPTIONS --request-timeout 10s"
[ "$ROUNDS" -lt "$ROUNDS_OF_MEDIAN" ] || NODE_OPTIONS=

# append FILE: numbers until $WORK/stop is there; notes each that returned 0 and
# when it began and ended, and what else was said than it may be.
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

# gap_ms KILLED DEAD: from just before the kill until a line was acknowledged that
# was begun when the leader was dead.
gap_ms() {
	awk -v killed="$1" -v dead="$2" '$1 >= dead { print $2 - killed; exit }' \
		"$WORK/times"
}

# gap_is_below PERCENT MS: of all rounds.
gap_is_below() {
	sort -n "$WORK/gaps" | awk -v percent="$1" -v limit="$2" '
		{ gaps[NR] = $1 }
		END {
			found = gaps[int((NR - 1) * percent / 100) + 1]
			print found " ms, of " NR
			exit !(NR > 0 && found < limit)
		}'
}

# One more line is acknowledged than were at this moment.
goes_on() {
	poll has_grown "$(wc -l <"$WORK/acknowledged")"
}

: >"$WORK/acknowledged"
: >"$WORK/unexpected"
: >"$WORK/gaps"
check "three nodes" start_cluster 3
[ "$FAILED" = 0 ] || finish
ROUND=0
while [ "$ROUND" -lt "$ROUNDS" ] && [ "$FAILED" = 0 ]; do
	ROUND=$((ROUND + 1))
	leader=$(leader_number 1 2 3)
	follower=$((leader % 3 + 1))
	rm -f "$WORK/stop" "$WORK/times"
	append "$WORK/m$follower/log" &
	appender=$!
	note_pid "$appender"
	check "round $ROUND: lines are appended at n$follower" goes_on
	killed=$(now_ms)
	check "round $ROUND: the leader n$leader is killed" kill_node_of "$leader"
	dead=$(now_ms)
	check "round $ROUND: it goes on" goes_on
	check "round $ROUND: with a line that was begun since" goes_on
	: >"$WORK/stop"
	wait "$appender"
	forget_pid "$appender"
	gap_ms "$killed" "$dead" >>"$WORK/gaps"
	echo "# after $(tail -n 1 "$WORK/gaps") ms"
	launch_node "$leader"
	check "round $ROUND: the killed one comes back" node_serves "$leader"
	for i in 1 2 3; do
		check "round $ROUND: n$i has every line once" \
			is_complete "$WORK/m$i/log"
	done
done
if [ "$ROUNDS" -ge "$ROUNDS_OF_MEDIAN" ]; then
	check "every gap was short" gap_is_below 100 "$GAP_MS_MAX"
	echo "# at most $(head -n 1 "$OUTPUT")"
	check "most were shorter" gap_is_below 50 "$GAP_MS_MEDIAN_MAX"
	echo "# median $(head -n 1 "$OUTPUT")"
fi
check "nobody was told anything else" test ! -s "$WORK/unexpected"

# ---- A minority -------------------------------------------------------

check "a value" in_shell sh 'echo safe >"$1/k"' "$WORK/m1"
check "one is killed" kill_node_of 2
check "and another one" kill_node_of 3
in_time() {
	if [ "$ROUNDS" -ge "$ROUNDS_OF_MEDIAN" ]; then
		within "$BOUND_MS" "$@"
	else
		"$@"
	fi
}
has_no_quorum() {
	node_says 1 quorum | grep -q '^no'
}
check ".status knows" poll has_no_quorum
check "a write is refused" in_time fails_with "Read-only file system" \
	in_shell bash 'echo v >"$1/k"' "$WORK/m1"
check "and .error says why" limit grep -Eq \
	'(change|write) /k: not applied: no leader since [0-9.]+s; reachable 1 of 3 voters: n1 ok, n2 connection refused, n3 connection refused' \
	"$WORK/m1/.error"
check "a read cannot be proved fresh" in_time fails_with "timed out" \
	limit cat "$WORK/m1/k"
check "which .error says, too" limit grep -Eq \
	': freshness not proved: no leader since ' "$WORK/m1/.error"
check ".status is still there" node_says 1 state
back() {
	launch_node 2 && node_serves 2 && node_serves 1
}
check "with a second one it goes on" back
check "nothing was changed" holds "$WORK/m1/k" safe
check "a write" in_shell sh 'echo on >"$1/k"' "$WORK/m2"
check "read at the other" holds "$WORK/m1/k" on
check "all stop" stop_cluster

finish
