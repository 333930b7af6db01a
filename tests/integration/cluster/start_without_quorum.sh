#!/bin/sh
#
# A member that finds no quorum mounts after a minute at most, also when its
# request timeout is longer.

# shellcheck source=tests/integration/lib/lib.sh
. "$(dirname "$0")/../lib/lib.sh"
# shellcheck source=tests/integration/lib/cluster_lib.sh
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse
WAIT_LIMIT=$((WAIT_LIMIT + 60))

check "two nodes start" start_cluster 2
check "both stop" stop_cluster
launch_node 1 --request-timeout 10m
check "one alone mounts" unless_gone 1 is_mounted "$MNT"
check "its log says why" poll grep " warning no-quorum " "$NODE_LOG"
check "it stops" stop_cluster
finish
