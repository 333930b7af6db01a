#!/bin/sh
#
# Checks by the node's metrics that a call passes a read barrier, where
# cut_off_reads.sh cannot provoke an old answer. barrier_counts.py has the calls.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse

# asks_quorum I CALL
asks_quorum() {
	limit python3 "$(dirname "$0")/barrier_counts.py" "$WORK/m$1" "$2"
}

# With cached attributes, a permission check adds no barrier to the count.
must "a node starts" start_cluster 1 -o cache=600
must "a node in lease mode joins" join_node 2 --read-mode lease

check "readlink asks the quorum" asks_quorum 1 readlink
check "opendir of a cached name asks the quorum" asks_quorum 1 opendir
check "compare-and-swap asks the quorum before it refuses" asks_quorum 1 swap
check "huffctl config asks the quorum" asks_quorum 1 huffctl_config
check "huffctl get asks the quorum before it refuses a cached name" asks_quorum 1 huffctl_get

check "sendfile of a locked file uses no lease" asks_quorum 2 sendfile
check "copy_file_range of a locked file uses no lease" asks_quorum 2 copy
check "a read of a locked file after O_TRUNC uses no lease" asks_quorum 2 truncated

must "the nodes stop" stop_cluster
finish
