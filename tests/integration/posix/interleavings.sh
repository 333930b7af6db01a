#!/bin/sh
#
# Enumerates what other programs, on this node or another, can do between an open
# and the first use of the descriptor. interleavings.py has the cases and the model.
#
# Usage: interleavings.sh STRIDE [OPTION...]
#
# Every STRIDE-th case runs. The options are for the nodes.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse
STRIDE=$1
shift
case $* in
*cache=*) CACHED=cached ;;
*) CACHED= ;;
esac

# The time limit is that of the whole test.
compare() {
	"$(dirname "$0")/interleavings.py" "$WORK/m2" "$WORK/m1" "$WORK/local" \
		"$WORK/n2.log" "$STRIDE" "$CACHED" >"$WORK/report"
}

mkdir "$WORK/local"
must "two nodes start" start_cluster 2 "$@"
check "each case ends as in a local directory, and no revision names two values" compare
sed 's/^/# /' "$WORK/report"
check "the nodes stop" stop_cluster

finish
