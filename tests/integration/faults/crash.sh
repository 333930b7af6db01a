#!/bin/sh
#
# Repeatedly kills a one-node cluster at a random moment under load. The node
# must restart without help, with every acknowledged operation applied exactly
# once.
#
# Usage: crash.sh [ROUNDS [SEED]]

TEST_TIMEOUT=${TEST_TIMEOUT:-$((60 + ${1:-10} * 20))}
. "$(dirname "$0")/../lib/lib.sh"

need_fuse

ROUNDS=${1:-10}
SEED=${2:-$(od -An -N2 -tu2 /dev/urandom | tr -d ' ')}
JOURNAL=$WORK/journal
LOAD=$MNT/load

# random N LIMIT: prints the seed's N-th random number below LIMIT.
random() {
	awk -v seed="$SEED" -v n="$1" -v limit="$2" 'BEGIN {
		srand(seed * 1000 + n)
		rand()
		print int(rand() * limit)
	}'
}

kill_under_load() {
	timeout -k 1 "$CALL_LIMIT" "$TOOLS/loadcheck" load -j 8 -t 30000 \
		-S "$((SEED + $1 + 1))" "$JOURNAL" "$LOAD" >"$WORK/load" 2>&1 &
	loader=$!
	track_pid "$loader"
	before=$(stat -c %s "$JOURNAL" 2>/dev/null || echo 0)
	poll grows "$JOURNAL" "$before" || return 1
	# Let the load run for a random time.
	pause=$(random "$1" 700)
	sleep "0.$(printf %03d "$pause")"
	kill_node
	killed=$?
	wait "$loader"
	loaded=$?
	untrack_pid "$loader"
	cat "$WORK/load"
	[ "$killed" = 0 ] && [ "$loaded" = 0 ]
}

grows() {
	[ "$(stat -c %s "$1" 2>/dev/null || echo 0)" -gt "$2" ]
}

verifies() {
	limit "$TOOLS/loadcheck" verify "$LOAD" "$JOURNAL"
}

echo "# seed $SEED: crash.sh $ROUNDS $SEED"
must "the node starts" start_node
must "a directory for the load is created" limit mkdir "$LOAD"
round=0
while [ "$round" -lt "$ROUNDS" ] && [ "$FAILED" = 0 ]; do
	round=$((round + 1))
	check "round $round: kill -9 under load" kill_under_load "$round"
	must "round $round: the node starts" start_node
	check "round $round: every acknowledged write is there" verifies
	echo "# $(tail -n 1 "$OUTPUT")"
done
check "a clean restart" restart_node
check "every acknowledged write is still there" verifies

finish
