#!/bin/sh
#
# One node moves a directory away and creates another under the same name, while
# a second node removes that name. Checks that the moved directory stays usable
# on the second node. The cases are in lib/stale_directory.py.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/cache_lib.sh"

SLOWREPLY=$WORK/slowreply
export SLOWREPLY
[ -n "$SANITIZER" ] || NODE_PRELOAD=$TOOLS/slowreply.so

# run_case CASE A B [ARGUMENT...]: runs it in a new directory on nodes A and B.
run_case() {
	kind=$1 one=$WORK/m$2/$COUNT two=$WORK/m$3/$COUNT
	shift 3
	limit mkdir "$one" &&
		limit python3 "$(dirname "$0")/../lib/stale_directory.py" "$kind" "$one" "$two" "$@"
}

must "three nodes start" start_cluster 3
for how in rmdir rename; do
	if [ -z "$SANITIZER" ]; then
		check "$how on a follower, with a late LOOKUP reply" \
			run_case late 2 1 "$how" "$SLOWREPLY"
		check "$how on the leader, with a late LOOKUP reply" \
			run_case late 1 2 "$how" "$SLOWREPLY"
	fi
	check "$how races with the move" run_case raced 2 3 "$how" 10
done
check "a directory that was moved earlier is not disturbed" \
	run_case needless 2 3
check "all stop" stop_cluster

finish
