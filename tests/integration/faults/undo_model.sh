#!/bin/sh
#
# Undoes random mistakes that are mixed with other work; see undo_model.py.
#
# Usage: undo_model.sh [ROUNDS [FIRST_SEED]]

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse
[ -z "$SANITIZER" ] || skip_all "a library cannot be preloaded under a sanitizer"
ROUNDS=${1:-300}
SEED=${2:-$(($(od -An -N3 -tu4 /dev/urandom)))}
CALL_LIMIT=$((CALL_LIMIT + ROUNDS * 5))
echo "# seed $SEED"

must "two nodes start" start_cluster 2
check "undo reverses $ROUNDS mistakes, and keeps all other work" limit python3 \
	"$(dirname "$0")/undo_model.py" "$WORK/m1" "$WORK/m2" "$SEED" "$ROUNDS"
check "the nodes stop" stop_cluster

finish
