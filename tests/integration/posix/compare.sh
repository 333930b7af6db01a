#!/bin/sh
#
# Runs the same random sequences of calls on a mount and on ext4, and compares
# the results.
#
# Usage: compare.sh [SEQUENCES [SECONDS [SEED [STEP [NODES]]]]]
#   NODES  with more than one node, the mount is a follower's
#
# For the exhaustive run, with every call on every kind of name:
#   compare.sh 5000 7200 1 1

SEQUENCES=${1:-300}
SECONDS_MAX=${2:-50}
SEED=${3:-1}
STEP=${4:-97}
NODES=${5:-1}
# A tenth of the sequences always runs, even if that exceeds SECONDS.
TEST_TIMEOUT=${TEST_TIMEOUT:-$((SECONDS_MAX * 2 + 200))}

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse
LOCAL=$WORK/local

# The mount does not update atime, hence noatime. The block size limits the
# length of a symbolic link on ext4.
if ! create_disk 128 "$LOCAL" noatime 4096; then
	skip_all "no disk can be mounted here"
fi
must "a cluster of $NODES starts" start_cluster "$NODES"
select_node "$NODES" # The last node to join is a follower.

compares() {
	# shellcheck disable=SC2086 # It is a list of options.
	timeout -k 1 $((TEST_TIMEOUT - 20)) "$TOOLS/compare" -n "$SEQUENCES" \
		-t "$SECONDS_MAX" -S "$SEED" -m "$STEP" "$LOCAL" "$MNT"
}
check "calls have the same results as on ext4" compares
sed 's/^/# /' "$OUTPUT"
check "all stop" stop_cluster
check "the database is consistent" \
	timeout -k 1 60 "$HUFFCTL" check --data-dir "$DATA"

finish
