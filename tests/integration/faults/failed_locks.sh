#!/bin/sh
#
# Lets lock requests time out, so that the cluster grants them too late. Their
# callers must not keep those locks, and must keep all others.
#
# Usage: failed_locks.sh [OPTION...]
#   OPTION  for every node

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse
need_bad_disk

NODE_OPTIONS="--request-timeout 4s --election-timeout 3000ms --keep-mount
	--session-timeout 60s"

# fail_on I BREAK MEND [few]: runs the cases on node I.
fail_on() {
	dir=$(limit mktemp -d "$WORK/m$1/XXXXXX") &&
		timeout -k 1 90 python3 -B "$(dirname "$0")/failed_locks.py" \
			"$dir" "$WORK/m3/${dir##*/}" "$2" \
			"$3 && until touch $dir; do sleep 0.1; done" "${4:-}"
}

must "three nodes start" start_cluster 3 "$@"
check "requests fail on a follower while all disks hang" \
	fail_on 2 "printf LOG >$SLOWSYNC" "rm $SLOWSYNC"
FOLLOWERS="$(cat "$WORK/d2/LOCK") $(cat "$WORK/d3/LOCK")"
# Threads keep running for a moment after kill(1) has returned.
PAUSE="kill -STOP $FOLLOWERS &&
	while ps -Lo state= -p '$FOLLOWERS' | grep -qv T; do sleep 0.1; done"
check "they fail on the leader, whose followers are paused" \
	fail_on 1 "$PAUSE" "kill -CONT $FOLLOWERS" few
check "n1 leads" poll in_shell sh 'echo n1 >"$1"' "$WORK/m1/.leader"
check "they fail before a reload" fail_on 1 "$PAUSE" \
	"$HUFFCTL reload $(pid_of 1); kill -CONT $FOLLOWERS" few
check "the node was reloaded" is 2 grep -c node-started "$WORK/n1.log"
check "all stop" stop_cluster

finish
