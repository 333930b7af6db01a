#!/bin/sh
#
# Records the tree after each of many random operations on a cluster, and
# compares every revision in .rev with that, on every member. Each round adds one
# disturbance. A revision that is not kept must fail, and a named point never.
# Nor may the quiet files lose anything to a busy file or a wrong clock.
#
# Usage: history_model.sh [OPERATIONS_PER_ROUND [SEED]]

TEST_TIMEOUT=${TEST_TIMEOUT:-1800}
. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/random_lib.sh"
. "$(dirname "$0")/../lib/history_lib.sh"

need_fuse
need_own_clocks
[ "$(id -u)" = 0 ] || skip_all "it needs root"
OPERATIONS=${1:-330}
seed_random "${2:-}"
echo "# seed $SEED"
CALL_LIMIT=$((600 * TIME_FACTOR))
WAIT_LIMIT=$((CALL_LIMIT / 2)) # One wait is for half a round.
NODE_OPTIONS="$NODE_OPTIONS --history-bytes 256M"
MODEL=$(dirname "$0")/history_model.py
M1=$WORK/m1
MEMBERS="1 2 3"
ROUND=0
POINTS=
CHECKED=0 # The first revision that no member has been asked for.

model() {
	command=$1
	shift
	limit python3 "$MODEL" "$command" "$WORK/model" "$SEED.$ROUND" "$@"
}

# operate alone|together [NODE NODE NODE]
operate() {
	ROUND=$((ROUND + 1))
	model run "$OPERATIONS" "$1" "$WORK/m${2:-1}" "$WORK/m${3:-2}" "$WORK/m${4:-3}"
}

revision() {
	limit cat "$M1/.revision"
}

# verify I FROM: leaves the numbers of shown and refused revisions in a file.
verify() {
	# shellcheck disable=SC2086 # A list of words.
	model verify "$2" "$WORK/m$1" $POINTS >"$WORK/counts" || ! cat "$WORK/counts"
}

# Verifies the new revisions on each member. Later rounds would only repeat a
# failure.
verify_all() {
	for member in $MEMBERS; do
		check "round $ROUND: node $member matches" verify "$member" "$CHECKED"
		echo "# shown and refused: $(tail -n 1 "$WORK/counts")"
	done
	CHECKED=$(revision)
	[ "$FAILED" = 0 ] || finish
}

name_point() {
	POINTS="$POINTS $1=$(revision)"
	limit mkdir "$WORK/m2/.rev/$1"
}

restart() {
	launch_node "$@" && node_serves "$1"
}

operate_and_kill() {
	rm -f "$WORK/model.half"
	operate together &
	operator=$!
	ROUND=$((ROUND + 1))
	poll test -e "$WORK/model.half" && kill_node_of "$1" &&
		wait "$operator" && restart "$1"
}

# overwrite COUNT: overwrites a mebibyte of the busy file.
overwrite() {
	for _ in $(seq "$1"); do
		limit dd if=/dev/urandom of="$M1/busy" bs=1M count=1 conv=notrunc \
			status=none || return 1
	done
}

has_installed() {
	grep -q 'checkpoint-installed.*result="done"' "$WORK/n$1.log"
}

# horizon_is I OPERATOR REVISION: tests from where node I keeps all revisions.
horizon_is() {
	horizon=$(status_field "$1" history-revision) &&
		[ "$horizon" != none ] && test "$horizon" "$2" "$3"
}

# Changes at ever new paths go only with the oldest revisions.
floods_until_thinned() {
	horizon_is "$1" -gt "$CHECKED" && return
	in_shell sh 'cd "$(mktemp -d -p "$1")" && seq 200 | xargs mkdir' "$M1"
	false
}

refuses_revision() {
	fails_with "No data available" limit ls "$WORK/m$1/.rev/$2"
}

must "three nodes start" start_cluster 3
check "a file is created" limit touch "$M1/busy"
[ "$FAILED" = 0 ] || finish

check "operations run in turns" operate alone
check "a point is named" name_point first
verify_all
check "operations run at once" operate together
verify_all
check "the leader is killed among them" operate_and_kill "$(leader_number 1 2 3)"
verify_all
check "a follower is killed among the operations" operate_and_kill $(($(leader_number 1 2 3) % 3 + 1))
verify_all

for error in -3600 $((30 * DAY)) $((-30 * DAY)); do
	check "a leader's clock is off by $error s" lead_with_clock_error 2 "$error"
	check "operations run under it" operate together
	set_clock_error 2 0
done
verify_all
for member in $MEMBERS; do
	check "node $member has dropped nothing" horizon_is "$member" -eq 1
done

check "node 3 is killed" kill_node_of 3
check "the others continue" operate together 1 2 1
# The receiver of a snapshot deletes the sender's orphans.
in_shell sh 'cd "$1" && seq 9999 >m1/held && exec 3<m1/held 4<m2/held &&
	rm m1/held && : >holds && until [ -e release ]; do sleep 0.1; done' "$WORK" &
holder=$!
check "a removed file stays open" poll test -e "$WORK/holds"
check "the logs are compacted" overwrite 160
check "node 3 returns" restart 3
check "by a snapshot" has_installed 3
must "a fourth node joins" join_node 4
check "by a snapshot" has_installed 4
for member in 3 4; do
	check "node $member has the history" poll horizon_is "$member" -le "$CHECKED"
done
MEMBERS="1 2 3 4"
: >"$WORK/release"
check "the removed file is closed" wait "$holder"
check "operations run on both" operate alone 3 4 1
verify_all

check "node 2 is killed" kill_node_of 2
check "the point is released" limit rmdir "$M1/.rev/first"
POINTS=
FORGOTTEN=$((CHECKED - OPERATIONS / 2))
check "the past is forgotten" limit "$HUFFCTL" history forget --mount "$M1" \
	--before $((FORGOTTEN + 10))
check "node 2 returns" restart 2
for member in $MEMBERS; do
	check "node $member has forgotten it" refuses_revision "$member" "$FORGOTTEN"
done
check "a point is named" name_point second
check "operations continue" operate together
check "another point is named" name_point third
verify_all

check "the busy file is written" overwrite 2
ROUND=$((ROUND + 1))
BUSY=$(($(revision) - 1))
overwrite 400 &
writer=$!
check "it fills the history during a kill" operate_and_kill 4
check "its writes succeed" wait "$writer"
for member in $MEMBERS; do
	check "node $member drops its past" poll fails_with "too large|No data" \
		limit cat "$WORK/m$member/.rev/$BUSY/busy"
	check "node $member keeps its older revisions" horizon_is "$member" -lt "$CHECKED"
done
verify_all

# From here on, any contents and revisions may go, except for the named points.
export MAY_LACK=true
for member in $MEMBERS; do
	check "node $member stops" stop_node_of "$member"
	check "node $member restarts with a tiny limit" restart "$member" --history-bytes 64K
done
for member in $MEMBERS; do
	check "node $member prunes" poll floods_until_thinned "$member"
done
check "operations continue" operate together
verify_all
check "operations continue" operate together
CHECKED=0
verify_all

unset MAY_LACK
for member in $MEMBERS; do
	check "node $member stops" stop_node_of "$member"
	check "node $member restarts with its usual limit" restart "$member"
done
# This makes room, so that pruning does not overtake the reverts.
check "the points are released" limit rmdir "$M1/.rev/second" "$M1/.rev/third"
POINTS=
check "the past is forgotten" limit "$HUFFCTL" history forget --mount "$M1" --before now
START=$(revision)
check "operations continue" operate alone
verify_all
check "reverts restore the recorded trees" model revert 30 "$START" "$M1"
check "the nodes stop" stop_cluster
finish
