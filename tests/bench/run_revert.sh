#!/bin/sh
#
# Measures a revert that restores many small files, beside their import.
#
# Usage: tests/bench/run_revert.sh [BUILD [ROUNDS [FILES]]]
#   ROUNDS  the figures are their medians (default: 5)
#   FILES   (default: 10000)
#
# The data is below $TMPDIR.

top=$(cd "$(dirname "$0")/../.." && pwd)
build=$(cd "${1:-$top/build}" && pwd) || exit 2
rounds=${2:-5}
files=${3:-10000}
. "$top/tests/bench/lib.sh"

# measure COMMAND ARGUMENT...: appends huffctl's milliseconds to $WORK/COMMAND.
measure() {
	begin=$(now_ms)
	"$build/fs/huffctl" "$@" >"$OUTPUT" 2>&1 || fail "$1 fails"
	echo $(($(now_ms) - begin)) >>"$WORK/$1"
}

median() {
	sort -n "$WORK/$1" | sed -n "$(((rounds + 1) / 2))p"
}

start_node >"$OUTPUT" 2>&1 || fail "the node does not start"
print_machine
python3 "$top/tests/integration/lib/import_trees.py" many "$WORK/many" "$files"
for round in $(seq "$rounds"); do
	measure import "$WORK/many" "$MNT/$round"
	revision=$(cat "$MNT/.revision")
	rm -r "${MNT:?}/$round"
	measure revert --yes --to "$revision" "$MNT/$round"
done
awk -v n="$files" -v a="$(median import)" -v b="$(median revert)" 'BEGIN {
	printf "%d files: import %d ms, revert %d ms, or %.1f times as long\n", n, a, b, b / a
}'
stop_node >"$OUTPUT" 2>&1 || fail "the node has not stopped"
