#!/bin/sh
#
# An ordinary user reads 5,000 keys ten times with huffctl get -r, while another
# node renews them.
#
# Usage: live_registry.sh [OPTION...]     for the nodes

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse
[ "$(id -u)" = 0 ] || skip_all "needs root"
CALL_LIMIT=$((CALL_LIMIT * 10)) # One call makes all reads.
chmod 755 "$WORK"
cp "$HUFFCTL" "$WORK" # The build directory may be closed to other users.

must "three nodes start" start_cluster 3 "$@"
check "ten of ten reads return all 5,000 keys, as of one moment" limit python3 \
	"$(dirname "$0")/../lib/get_tree.py" live "$WORK/huffctl" "$WORK/m1" "$WORK/m2" 5000 10
check "the nodes stop" stop_cluster

finish
