#!/bin/sh
#
# Tests programs that copy with splice(2) or sendfile(2), and so through the page
# cache: control files, and values that are being overwritten.
#
# Usage: copiers.sh        a program of the test's own, step by step
#        copiers.sh DIR    the cat and cp in DIR, during overwrites

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse
CASES=$(dirname "$0")/copiers.py

# run_cases ARGUMENT CASE...
run_cases() {
	argument=$1
	shift
	for name; do
		check "${argument##*/}: $(echo "$name" | tr _ ' ')" \
			limit python3 "$CASES" "$name" "$argument" "$WORK"
	done
}

must "the nodes start" start_cluster 2
if [ $# = 0 ]; then
	for call in splice sendfile; do
		run_cases "$call" control_files_are_whole a_result_follows_a_transaction \
			cat_keeps_its_value other_programs_need_no_fallback \
			a_copy_within_the_mount_is_one_change cat_reads_beside_a_slow_writer \
			cat_passes_on_each_event cat_passes_on_each_event_with_o_direct
	done
	run_cases open an_overwrite_waits_briefly_for_cat
	run_cases "$(dirname "$(command -v cat)")" programs_read_control_files programs_pass_on_each_event
else
	run_cases "$1" programs_read_control_files programs_pass_on_each_event \
		values_are_whole_during_remote_overwrites values_are_whole_during_local_overwrites
fi
check "the nodes stop" stop_cluster
finish
