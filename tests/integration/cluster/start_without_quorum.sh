#!/bin/sh
#
# Checks that a member without a quorum mounts after a minute at most, even if
# its request timeout is longer.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse
WAIT_LIMIT=$((WAIT_LIMIT + 60))

must "two nodes start" start_cluster 2
check "both stop" stop_cluster
launch_node 1 --request-timeout 10m
check "one node mounts alone" poll_while_running 1 is_mounted "$MNT"
check "its log says why" poll grep " warning no-quorum " "$NODE_LOG"
check "it stops" stop_cluster
finish
