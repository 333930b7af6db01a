#!/bin/sh
#
# Tests readers that do not simply read to the end of file: those that take the
# length from fstat, use sendfile without the page cache, or append to their input.
#
# Usage: whole_values.sh [OPTION...]     for the nodes

# shellcheck disable=SC2016 # The inner shells expand their scripts.
. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/keeper_lib.sh"

need_fuse
LIB=$(dirname "$0")/../lib
export HERE="$WORK/m2/key" THERE="$WORK/m1/key" STOP="$WORK/stop"

run_case() {
	limit python3 "$LIB/whole_values.py" "$1" "$HERE" "$THERE"
}

# check_cases CHECK CASE...
check_cases() {
	how=$1
	shift
	for name; do
		"$how" "$(echo "$name" | tr _ ' ')" run_case "$name"
	done
}

# beside SCRIPT COMMAND...: runs the command while another program repeats the script.
beside() {
	rm -f "$STOP" && in_shell sh 'printf 80 >"$THERE"' || return 1
	in_background writer 'set -e; until [ -e "$STOP" ]; do '"$1"'; done'
	shift
	"$@"
	result=$?
	: >"$STOP"
	job_ends writer 0 && return "$result"
}

node_reads_whole_values() {
	beside 'printf 9090 >"$'"$1"'"; printf 80 >"$'"$1"'"' \
		limit node "$(dirname "$0")/read_file.js" "$HERE" 500 80 9090
}

cat_ends() {
	poll limit grep -q line "$HERE" || return 1
	for _ in 1 2 3 4 5; do
		limit cat "$HERE" >/dev/null || return 1
	done
}

work_list() {
	in_shell "$1" 'echo 1 >"$HERE"
		while read -r n; do
			printf %s "$n"
			[ "$n" = 5 ] || echo $((n + 1)) >>"$HERE"
		done <"$HERE"'
}

must "two nodes start" start_cluster 2 "$@"
check_cases check fstat_and_read_give_the_old_value_after_a_remote_overwrite \
	fstat_and_read_give_the_old_value_after_a_local_overwrite \
	a_later_fstat_of_the_same_thread_does_not_cut_the_value the_fstat_may_come_from_another_thread \
	a_read_sees_a_write_in_place a_read_sees_an_append a_read_sees_an_overwrite_by_its_own_process \
	a_read_sees_what_followed_a_truncation_by_its_own_process a_read_sees_a_swap_by_its_own_process \
	a_read_sees_what_preceded_its_lock_on_another_file the_stat_of_another_process_makes_no_read_old \
	a_read_sees_an_overwrite_by_a_thread_that_has_ended the_lock_of_another_process_hides_no_own_write \
	a_read_sees_what_preceded_the_lock_of_a_thread_that_has_ended the_lock_of_another_process_does_not_cut_the_value \
	a_reader_that_has_seen_the_end_goes_on_in_a_new_value sendfile_goes_on_into_appended_bytes
check_cases check_if_inspectable sendfile_without_the_page_cache_ends_with_its_value
if command -v node >/dev/null; then
	check "Node's readFile gets whole values beside a remote writer" node_reads_whole_values THERE
	check "Node's readFile gets whole values beside a local writer" node_reads_whole_values HERE
else
	skip "Node's readFile gets whole values" "node is missing"
fi
check "a loop of bash sees what it appends to its input" is 12345 work_list bash
check "a loop of sh sees what it appends to its input" is 12345 work_list sh
check "cat ends beside a busy remote appender" beside 'echo line >>"$THERE"' cat_ends
check "cat ends beside a busy local appender" beside 'echo line >>"$HERE"' cat_ends
check "the nodes stop" stop_cluster

finish
