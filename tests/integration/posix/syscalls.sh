#!/bin/sh
#
# Tests ways to access a file other than read(2) and write(2), across two nodes:
# copy_file_range, sendfile, mappings, file handles, and SQLite's WAL mode. The
# cases are the test_ functions of lib/syscalls.py.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse
CASES=$(dirname "$0")/../lib/syscalls.py

run_case() {
	limit python3 "$CASES" "$1" "$WORK/m1" "$WORK/m2" >"$WORK/case" 2>&1
	status=$?
	text=$(echo "$1" | tr _ ' ')
	if [ "$status" = 77 ]; then
		# The kernel or the user lacks the feature, so there is no test.
		echo "# not applicable: $text: $(tail -n 1 "$WORK/case")"
	else
		check "$text" case_passed "$status"
	fi
}

case_passed() {
	cat "$WORK/case"
	[ "$1" = 0 ]
}

must "the nodes start" start_cluster 2 --max-value-bytes 4M
IS_INSPECTABLE=$(! is_inspectable || echo yes)
export IS_INSPECTABLE
names=$(sed -n 's/^def test_\([a-z0-9_]*\)(a, b).*/\1/p' "$CASES")
check "there are cases" test -n "$names"
touch "$WORK/probe"
for name in $names; do
	if [ "$name" = cp_replaces_a_value_in_one_entry ] && makes_call chmod cp "$0" "$WORK/probe"; then
		skip "cp replaces a value in one entry" "this cp also calls chmod"
	else
		run_case "$name"
	fi
done
check "the nodes stop" stop_cluster
finish
