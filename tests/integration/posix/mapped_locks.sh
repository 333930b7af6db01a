#!/bin/sh
#
# Tests that locks keep the shared mappings of two nodes coherent, also through
# reloads and failures of the helper process, and that other programs do not pay
# for it.
#
# Usage: mapped_locks.sh [long] [OPTION...]
#   long    also waits for the helper's timeout
#   OPTION  for every node

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse
LONG=false
if [ "${1:-}" = long ]; then
	LONG=true
	shift
fi
CASES=$(dirname "$0")/../lib/mapped_locks.py

# run_case NAME [NODE]: runs a case on that node, by default 3, and on node 1.
run_case() {
	limit python3 -B "$CASES" "$1" "$WORK/m${2:-3}" "$WORK/m1" "$WORK/d${2:-3}"
}

must "two nodes start" start_cluster 2 "$@"
must "a third joins, and keeps its mount" join_node 3 --keep-mount "$@"
must "all are connected" all_connected 1 2 3
can_map "$WORK/m1" || skip_all "this kernel has no shared mappings with direct I/O"
names=$(sed -n 's/^def \([a-z]*_[a-z_]*\)(a, b).*/\1/p' "$CASES")
must "the cases are found" test -n "$names"
for name in $names; do
	# With both options, raising the events of a write drops the file's pages.
	case "$name $*" in a_locked_mapping_*inotify,cache*) continue ;; esac
	check "$(echo "$name" | tr _ ' ')" run_case "$name"
done
if [ "$(id -u)" = 0 ]; then
	check "under a covered mount point, only the locks of mapped files fail" run_case covered
else
	skip "a covered mount point" "this needs root"
fi
! "$LONG" || check "the waits for a helper that hangs end together" run_case hung
check "a crash amid a write-back leaves nothing hanging, and hides no loss" run_case crash 2
NODE_PID=$(pid_of 2)
check "the killed node has exited" ends_with 137
launch_node 2 "$@"
must "it serves again" node_serves 2
check "a stop ends an unlock that waits for the helper" run_case stop
NODE_PID=$(pid_of 3)
check "the stopped node has exited" ends_with 0
rm "$WORK/n3.pid"

check "the other nodes stop" stop_cluster
finish
