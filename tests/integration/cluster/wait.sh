#!/bin/sh
#
# Tests the attribute that waits for a change, at a follower.
#
# Usage: wait.sh [slow]
#
# With "slow", it also tries the time limit, and a reload beside many slow waits.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/background_lib.sh"

need_fuse
chmod 755 "$WORK"
M2=$WORK/m2

wait_case() {
	limit python3 "$(dirname "$0")/wait.py" "$1" "$M2" "$WORK/m1"
}

watchers() {
	limit sed -n 's/^huffleraft_watchers //p' "$M2/.metrics"
}

# start_wait NAME: starts a wait on a quiet directory, and returns once the daemon has begun it.
start_wait() {
	before=$(watchers) && AFTER=$(limit cat "$M2/.revision") &&
		background "$1" getfattr --only-values -n "user.huffleraft.wait.$AFTER" "$M2/quiet" &&
		poll is $((before + 1)) watchers
}

copies() {
	limit getfattr -R -d -m - "$1" && limit cp -a "$1" "$WORK/copy" &&
		limit tar --xattrs -cf "$WORK/tar" "$1" && limit rsync -aX "$1/" "$WORK/copy"
}

must "two nodes start" start_cluster 2 --keep-mount
check "revision 0 counts as changed even in a new tree" \
	is "1 changed" limit getfattr --absolute-names --only-values -n user.huffleraft.wait.0 "$M2"
check "a wait ends at each change of its path, and at no other" wait_case changes
check "revision 0 and revisions in the future count as changed" wait_case revisions
check "bad calls fail" wait_case errors
check "a new file's creator can wait on it before the first write" wait_case new_file
check "a signal ends a wait at once" wait_case signals
check_as_root "a wait needs the permission to read" wait_case permissions
check_as_root "a user who has used up the share hinders no other" wait_case share
check "programs that copy attributes do not meet the one that waits" lacks huffleraft.wait copies "$M2/revisions"
if [ "${1:-}" = slow ]; then
	check "a wait ends after 30 seconds" wait_case time_limit
fi

must "a quiet directory exists" limit mkdir "$M2/quiet"
must "some events happen" wait_case make_history
must "a wait begins" start_wait reloaded
must "something else changes" limit touch "$M2/other"
must "the node is reloaded" ctl_on 2 reload
check "a reload ends the wait with the newest revision" prints reloaded "^$(limit cat "$M2/.revision") quiet$"
check "after a reload, a wait finds earlier changes in the history" wait_case history
if [ "${1:-}" = slow ]; then
	must "the history grows" eval 'wait_case many_events && ctl_on 2 reload'
	background burst python3 "$(dirname "$0")/wait.py" burst "$M2" "$WORK/m1" "$AFTER"
	must "many waits read the history" prints burst started
	check "a reload succeeds beside them" ctl_on 2 reload
	must "the waits end" ends_on burst KILL 137
fi

must "the node gets a long timeout" eval 'stop_node_of 2 &&
	launch_node 2 --request-timeout 10m --session-timeout 10m && node_serves 2'
must "a wait begins" start_wait cut
must "the quorum is lost" stop_node_of 1
check "a wait fails when the quorum is lost, long before the request timeout" prints cut "timed out"
must "the node allows stale reads" eval 'stop_node_of 2 &&
	launch_node 2 --request-timeout 3s --without-quorum read-only && node_serves 2'
check "a new wait fails without a quorum, even beside stale reads" \
	fails_with "timed out" limit getfattr -n user.huffleraft.wait.0 "$M2/quiet"
check "the node stops" stop_cluster

finish
