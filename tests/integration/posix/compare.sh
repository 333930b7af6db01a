#!/bin/sh
#
# A mount is like ext4: the same calls come to the same on both.
#
# Usage: compare.sh [SEQUENCES [SECONDS [SEED [STEP [NODES]]]]]
#   NODES  more than one: the mount is that of a follower
#
# The long run, of all calls on all kinds of names and of 2,000 sequences and
# more: compare.sh 5000 7200 1 1

SEQUENCES=${1:-300}
SECONDS_MAX=${2:-50}
SEED=${3:-1}
STEP=${4:-97}
NODES=${5:-1}
# A tenth of what is asked for is made however long it takes.
STORY_LIMIT=${STORY_LIMIT:-$((SECONDS_MAX * 2 + 200))}

# shellcheck source=tests/integration/lib/lib.sh
. "$(dirname "$0")/../lib/lib.sh"
# shellcheck source=tests/integration/lib/cluster_lib.sh
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse
LOCAL=$WORK/local

# Reading changes no time in the mount. A symbolic link of ext4 may be as long as
# a block.
if ! make_disk 128 "$LOCAL" noatime 4096; then
	skip_all "no disk can be mounted here"
fi
check "a cluster of $NODES" start_cluster "$NODES"
[ "$FAILED" = 0 ] || finish
select_node "$NODES" # Who joined last follows.

compares() {
	# shellcheck disable=SC2086 # It is a list of options.
	timeout -k 1 $((STORY_LIMIT - 20)) "$TOOLS/compare" -n "$SEQUENCES" \
		-t "$SECONDS_MAX" -S "$SEED" -m "$STEP" "$LOCAL" "$MNT"
}
check "calls come to the same as on ext4" compares
sed 's/^/# /' "$OUTPUT"
check "all stop" stop_cluster
check "nothing is wrong in its database" \
	timeout -k 1 60 "$HUFFCTL" check --data-dir "$DATA"

finish
