#!/bin/sh
#
# Checks that no failed system call and no killed child makes import, revert, undo or get
# exit with 0 after a wrong result; see failed_calls.py for the scenarios.
#
# Usage: failed_calls.sh FAULT[,FAULT] SCENARIO...      FAULT: error or kill

. "$(dirname "$0")/../lib/lib.sh"

need_fuse
[ "$(id -u)" = 0 ] || skip_all "it needs root"
[ -z "$SANITIZER" ] || skip_all "a sanitizer's own calls must not fail"
CALL_LIMIT=$TEST_TIMEOUT # One call runs the command a thousand times.
FAULTS=$(echo "$1" | tr , ' ')
shift

must "the node starts" start_node
for scenario; do
	for fault in $FAULTS; do
		check "$scenario is right or fails after each $fault" \
			limit python3 -B "$(dirname "$0")/failed_calls.py" "$MNT" "$WORK" "$scenario" "$fault"
		tail -n 1 "$OUTPUT" | sed 's/^/# /'
	done
done

finish
