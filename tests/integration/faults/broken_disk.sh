#!/bin/sh
#
# Makes the disk return EIO under load. The node must log the error and exit
# without acknowledging anything that it could not write. Once the disk works
# again, every acknowledged write must be there.
#
# Usage: broken_disk.sh [ROUNDS]

. "$(dirname "$0")/../lib/lib.sh"

need_fuse
need_bad_disk

ROUNDS=${1:-4}
JOURNAL=$WORK/journal
LOAD=$MNT/load

grows() {
	[ "$(stat -c %s "$1" 2>/dev/null || echo 0)" -gt "$2" ]
}

fail_under_load() {
	timeout -k 1 "$CALL_LIMIT" "$TOOLS/loadcheck" load -j 8 -t 30000 \
		-S "$1" "$JOURNAL" "$LOAD" >"$WORK/load" 2>&1 &
	loader=$!
	track_pid "$loader"
	before=$(stat -c %s "$JOURNAL" 2>/dev/null || echo 0)
	poll grows "$JOURNAL" "$((before + 20000))" || return 1
	printf EIO >"$SLOWSYNC"
	ends_with 1
	ended=$?
	wait "$loader"
	loaded=$?
	untrack_pid "$loader"
	rm "$SLOWSYNC"
	cat "$WORK/load"
	[ "$ended" = 0 ] && [ "$loaded" = 0 ]
}

logged_the_error() {
	new_log | grep 'Input/output error'
}

verifies() {
	limit "$TOOLS/loadcheck" verify "$LOAD" "$JOURNAL"
}

must "the node starts" start_node
must "a directory for the load is created" limit mkdir "$LOAD"
round=0
while [ "$round" -lt "$ROUNDS" ] && [ "$FAILED" = 0 ]; do
	round=$((round + 1))
	mark_log
	check "round $round: the node ends when its disk fails" \
		fail_under_load "$round"
	check "round $round: it has logged the error" logged_the_error
	check "round $round: its mount is dead" \
		fails_with "not connected" limit ls "$MNT"
	must "round $round: the node starts on a disk that works" start_node
	check "round $round: every acknowledged write is there" verifies
	echo "# $(tail -n 1 "$OUTPUT")"
done
check "the node is killed" kill_node
printf EIO >"$SLOWSYNC"
check "it does not start on a disk that fails" refuses 1 "Input/output error"

finish
