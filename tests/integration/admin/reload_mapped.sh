#!/bin/sh
#
# Tests that a reload without a quorum starts no write-back, which would fail and
# lose the stores to a mapping.
#
# Usage: reload_mapped.sh [OPTION...]     for the node that reloads

# shellcheck disable=SC2016 # The inner shell expands its script.
. "$(dirname "$0")/../lib/lib.sh"
need_fuse
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/keeper_lib.sh"

NODE_OPTIONS="--election-timeout 1s --request-timeout 2s --session-timeout 120s"
MAPPER='import mmap, os, sys, time
pages = mmap.mmap(os.open(sys.argv[1], os.O_RDWR), 0)
pages[:3] = b"new"
print("stored")
while pages[:3] != b"end":
    time.sleep(0.02)
pages.flush()'

must "a node starts" start_cluster 1
must "a second joins, and keeps its mount" join_node 2 --keep-mount "$@"
must "both are connected" all_connected 1 2
can_map "$WORK/m1" || skip_all "this kernel has no shared mappings with direct I/O"
must "there is a file" in_shell sh 'echo old >"$1"' "$WORK/m2/file"
in_background mapper 'python3 -u -c "$1" "$2"' "$MAPPER" "$WORK/m2/file"
must "a program on node 2 stores into its mapping" job_says mapper stored

must "node 1 stops" stop_node_of 1
select_node 2
must "node 2 has lost its quorum" poll logged 1 quorum-lost
check "node 2 reloads" reload "$(pid_of 2)"
sleep 3 # A write-back would have failed by now.
launch_node 1
must "the quorum returns" node_serves 1
check "the store then reaches node 1" poll is new limit cat "$WORK/m1/file"
must "node 1 changes the file" in_shell sh 'echo end 1<>"$1"' "$WORK/m1/file"
check "the mapping follows changes again, and msync reports no loss" job_ends mapper 0

check "the nodes stop" stop_cluster
finish
