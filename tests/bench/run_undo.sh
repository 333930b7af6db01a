#!/bin/sh
#
# Measures the undo of ten changes among 1,000 files, and among many.
#
# Usage: tests/bench/run_undo.sh [BUILD [ROUNDS [FILES]]]
#   ROUNDS  the figures are their medians (default: 15)
#   FILES   (default: 100000)
#
# The data is below $TMPDIR.

top=$(cd "$(dirname "$0")/../.." && pwd)
build=$(cd "${1:-$top/build}" && pwd) || exit 2
rounds=${2:-15}
files=${3:-100000}
. "$top/tests/bench/lib.sh"

# Removals, overwrites, a creation, a mode and renames, in one directory.
spoil() (
	cd "$1" && rm 1 2 3 && echo >./4 && echo >./5 && echo >new && chmod 600 6 &&
		mv 7 8 && mv 9 moved && mkdir dir
)

# measure FILES: appends the milliseconds of an undo to $WORK/FILES.ms.
measure() {
	first=$(($(cat "$MNT/.revision") + 1))
	spoil "$MNT/$1" || fail "the files cannot be changed"
	last=$(cat "$MNT/.revision")
	begin=$(now_ms)
	"$build/fs/huffctl" undo --yes "$MNT/$1" "$first..$last" >"$OUTPUT" 2>&1 ||
		fail "undo fails"
	echo $(($(now_ms) - begin)) >>"$WORK/$1.ms"
}

median() {
	sort -n "$WORK/$1.ms" | sed -n "$(((rounds + 1) / 2))p"
}

start_node >"$OUTPUT" 2>&1 || fail "the node does not start"
print_machine
for n in 1000 "$files"; do
	mkdir "$WORK/$n"
	(cd "$WORK/$n" && seq "$n" | awk '{ print >$0; close($0) }')
	"$build/fs/huffctl" import "$WORK/$n" "$MNT/$n" >"$OUTPUT" 2>&1 || fail "import fails"
done
for _ in $(seq "$rounds"); do
	measure 1000
	measure "$files"
done
awk -v n="$files" -v a="$(median 1000)" -v b="$(median "$files")" 'BEGIN {
	printf "among 1000 files %d ms, among %d files %d ms, or %.1f times as long\n", a, n, b, b / a
}'
stop_node >"$OUTPUT" 2>&1 || fail "the node has not stopped"
