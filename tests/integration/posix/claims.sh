#!/bin/sh
#
# Tests that one node at a time maps a file for writing, that a running program
# is not overwritten, and that other uses of mappings do not pay for it.
#
# Usage: claims.sh [faults] [OPTION...]
#   faults  tests timeouts, expired sessions and an outage instead
#   OPTION  for every node

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse
FAULTS=false
if [ "${1:-}" = faults ]; then
	FAULTS=true
	shift
	NODE_OPTIONS="--request-timeout 3s --session-timeout 5s --without-quorum read-only"
fi
CASES=$(dirname "$0")/claims.py

# run_case NAME [NODE]: runs a case on that node, by default 3, and on node 1.
run_case() {
	limit python3 -B "$CASES" "$1" "$WORK/m${2:-3}" "$WORK/m1" "$WORK/d${2:-3}"
}

# restart_node_2 STATUS [OPTION...]: waits until a case has ended the node, and starts it.
restart_node_2() {
	NODE_PID=$(pid_of 2)
	must "the node has exited" ends_with "$1"
	shift
	launch_node 2 "$@"
	must "it serves again" node_serves 2
}

chmod 755 "$WORK"
must "two nodes start" start_cluster 2 "$@"
must "a third joins, and keeps its mount" join_node 3 --keep-mount "$@"
must "all are connected" all_connected 1 2 3
can_map "$WORK/m1" || skip_all "this kernel has no shared mappings with direct I/O"
if "$FAULTS"; then
	check "a mapping refuses every other writer, and loses nothing" run_case refused
	check "an expired session cuts off even a lone mapper and its children" run_case alone
	check "a mapper fails if another node has used the file meanwhile" run_case overtaken
	check "after a snapshot, only another node's change fails a store without a claim" run_case snapshot
	check "a first page is read, and a program starts, without a quorum" run_case outage
	check "the nodes stop" stop_cluster
	finish
fi

names=$(sed -n 's/^def \([a-z]*_[a-z_]*\)(a, b).*/\1/p' "$CASES")
must "the cases are found" test -n "$names"
for name in $names; do
	check "$(echo "$name" | tr _ ' ')" run_case "$name"
done
check_as_root "a user's put spares locks and mappings, and root's keeps the owner" run_case users
check "a crash amid a write-back leaves nothing hanging, and hides no loss" run_case crash 2
restart_node_2 137 "$@"
check "its claim has ended" in_shell sh 'echo new >"$1"' "$WORK/m1/large"

run_case joiners 2 >"$WORK/joiners.log" 2>&1 &
job=$!
restart_node_2 137 "$@"
check "after a mapper's node crashes, a wait to share its lock fails, and a standby's succeeds" wait "$job"
run_case stopped 2 >"$WORK/stopped.log" 2>&1 &
job=$!
restart_node_2 0 "$@"
check "after a mapper's node stops, a wait to share its lock fails, and a standby's succeeds" wait "$job"
check "a stop keeps every store of a busy mapper, and of one without a claim" run_case busy 2
restart_node_2 0 "$@"

check "the nodes stop" stop_cluster
finish
