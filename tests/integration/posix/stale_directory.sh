#!/bin/sh
#
# A directory is moved away by one node while another removes its name, and with
# it a directory that has just come in its place: what was moved is whole.

# shellcheck source=tests/integration/lib/lib.sh
. "$(dirname "$0")/../lib/lib.sh"
# shellcheck source=tests/integration/lib/cluster_lib.sh
. "$(dirname "$0")/../lib/cluster_lib.sh"
# shellcheck source=tests/integration/lib/cache_lib.sh
. "$(dirname "$0")/../lib/cache_lib.sh"

SLOWREPLY=$WORK/slowreply
export SLOWREPLY
[ -n "$SANITIZER" ] || NODE_PRELOAD=$TOOLS/slowreply.so

# dead KIND A B [ARGUMENT...]: in a new directory, on the mounts A and B.
dead() {
	kind=$1 one=$WORK/m$2/$COUNT two=$WORK/m$3/$COUNT
	shift 3
	limit mkdir "$one" &&
		limit python3 "$(dirname "$0")/../lib/stale_directory.py" "$kind" "$one" "$two" "$@"
}

check "three nodes" start_cluster 3
[ "$FAILED" = 0 ] || finish
for how in rmdir rename; do
	if [ -z "$SANITIZER" ]; then
		check "$how, of a follower" dead late 2 1 "$how" "$SLOWREPLY"
		check "$how, of the leader" dead late 1 2 "$how" "$SLOWREPLY"
	fi
	check "$how, at the same time" dead raced 2 3 "$how" 10
done
check "what was moved before is not disturbed" dead needless 2 3
check "all stop" stop_cluster

finish
