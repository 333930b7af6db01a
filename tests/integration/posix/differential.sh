#!/bin/sh
#
# Runs random calls of several processes on one node, on two, and in a local
# directory. Only the differences that consistency.md states are allowed.
#
# Usage: differential.sh [SEED [RUNS [STEPS [reloads [OPTION...]]]]]
#   SEED     of the first run; an empty one chooses it at random
#   reloads  also reloads the nodes
#   OPTION   for every node

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/keeper_lib.sh"
. "$(dirname "$0")/../lib/random_lib.sh"

need_fuse
is_inspectable || skip_all "$NOT_INSPECTABLE"
seed_random "${1:-}"
RUNS=${2:-3}
STEPS=${3:-400}
RELOADS=${4:+--reloads}
shift $(($# < 4 ? $# : 4))

# agrees SEED MOUNT...
agrees() {
	seed=$1
	shift
	python3 "$(dirname "$0")/differential.py" "$seed" "$STEPS" "$WORK/local" "$@" ${RELOADS:+"$RELOADS"} &&
		rm -r "$WORK/local/$seed-$#" "${1:?}/$seed-$#"
}

mkdir "$WORK/local"
must "two nodes start" start_cluster 2 --keep-mount "$@"
can_map "$WORK/m1" || skip_all "this kernel has no shared mappings with direct I/O"
for run in $(seq "$SEED" $((SEED + RUNS - 1))); do
	check "seed $run gives the local results on one node" agrees "$run" "$WORK/m2"
	check "seed $run gives the local results on two nodes" agrees "$run" "$WORK/m2" "$WORK/m1"
done
check "the members are equal" poll ctl_on 2 check --cluster
check "the nodes stop" stop_cluster

finish
