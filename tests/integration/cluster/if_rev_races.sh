#!/bin/sh
#
# Checks that a user's compare-and-swap or conditional delete never reaches another
# file that has the same revision and takes over the path. Only a cluster below version 8
# gives two files one revision, but they keep it, so this one grows from such data.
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

must "the fixture is unpacked" tar -xf "$COMPAT/0.17.0_twins.tar.xz" -C "$WORK"
launch_node 1
must "the node serves at its new address" poll test -d "$M1/.join/$(address_of 1)"
must "a second node joins" join_node 2 "$@"
check "a swap never reaches a file that is renamed into its path" \
	limit "$SWAP" renames 30 "$M1/renames" "$M2/renames"
check "a removal never reaches a file whose directory takes over the path" \
	limit "$SWAP" moves 30 "$M1/moves" "$M2/moves"
check "the nodes stop" stop_cluster

finish
