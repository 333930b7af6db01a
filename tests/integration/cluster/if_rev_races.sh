#!/bin/sh
#
# Checks that a user's compare-and-swap or conditional delete never reaches another
# file that has the same revision and takes over the path. Only a cluster below version 8
# gives two files one revision, so this one grows from the data of a release.
#
# Usage: if_rev_races.sh [OPTION...]     for the node that the user calls

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/release_lib.sh"

need_fuse
[ "$(id -u)" = 0 ] || skip_all "needs root"
SWAP=$(dirname "$0")/../lib/swap.py
M1=$WORK/m1 M2=$WORK/m2
chmod 755 "$WORK"
select_release 0.16.0

must "released data opens" start_released_node
must "reads use no leases" limit "$HUFFCTL" config set read-mode quorum --mount "$M1"
must "a second node joins" join_node 2 "$@"
must "directories for the races exist" limit mkdir "$M1/renames" "$M1/moves"
check "a swap never reaches a file that is renamed into its path" \
	limit "$SWAP" renames 30 "$M1/renames" "$M2/renames"
check "a removal never reaches a file whose directory takes over the path" \
	limit "$SWAP" moves 30 "$M1/moves" "$M2/moves"
check "the nodes stop" stop_cluster

finish
