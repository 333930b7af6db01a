#!/bin/sh
#
# Tests the notices of .watch after a leader change, a partition, a snapshot, a
# removal and a recovery. Also tests its delay and the cost of many watchers.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/net_lib.sh"
. "$(dirname "$0")/../lib/watch_lib.sh"

need_fuse
need_net 3
M1=$WORK/m1
NODE_OPTIONS="--insecure --request-timeout 10s --election-timeout 2s
	--heartbeat-interval 200ms"

# change_reaches I: makes a change at node 1, and waits for its line at node I.
change_reaches() {
	limit touch "$M1" && LAST=$(revision_at 1) && reports "$1" "$LAST attrib ."
}

transfer_to() {
	in_shell sh 'echo "$1" >"$2/.leader"' "n$1" "$M1" &&
		node_becomes "$1" leader
}

# umount(8) itself fails if the reader has not closed its descriptor yet.
unmount_by_force() {
	limit umount -f -c "$M1"
	poll has_ended "$READER" && poll has_ended "$(pid_of 1)" &&
		rm "$WORK/n1.pid"
}

# Expects each line to continue the revision of the previous one.
is_continuous() {
	awk '$2 == "gap" { last = $1; next }
		NR > 1 && $1 != last + ($2 !~ /line$/) { print; exit 1 }
		{ last = $1 }' "$WORK/lines$1"
}

must "three nodes start" start_cluster 3
if [ -z "$SANITIZER" ]; then
	check "a follower reports a change within 2 ms" \
		watch_case events_are_prompt 2 1
	sed 's/^/# /' "$OUTPUT"
	check "1,000 watchers take less than 16 MiB, and their number is bounded" \
		watch_case many_watchers 2 1 "$(pid_of 2)" 16384
	sed 's/^/# /' "$OUTPUT"
fi

check "a narrowed stream has only its paths, and then reports the skipped events" watch_case narrows 2 1
check "a file is created" limit touch "$M1/file"
check "node 3 is watched" follow 3
check "leadership moves away" transfer_to 2
check "leadership moves back" transfer_to 1
check "a change arrives" change_reaches 3
check "without any notice" is "$LAST attrib ." cat "$WORK/lines3"

exec 5<"$WORK/m3/file"
check "node 3 is cut off" alone 3
check "it reports that" reports 3 "$LAST offline no-quorum"
check "poll of a file needs no quorum" watch_case descriptor_is_ready 3 1 5
exec 5<&-
check "its .revision is unreadable" \
	fails_with "timed out" limit cat "$WORK/m3/.revision"
check "its .watch cannot be opened" \
	fails_with "timed out" limit cat "$WORK/m3/.watch"
check "a change is made meanwhile" limit touch "$M1"
check "the partition heals" heal
check "node 3 reports that" poll grep -q " online quorum$" "$WORK/lines3"
check "a further change arrives" change_reaches 3
check "there was no gap" not grep gap "$WORK/lines3"

check "node 3 is cut off again" alone 3
check "it reports that" reports 3 "$LAST offline no-quorum"
check "the others compact their logs" outrun_the_log
check "the partition heals" heal
check "node 3 reports a snapshot" \
	poll grep -qx "$(revision_at 1) gap snapshot" "$WORK/lines3"
check "it serves" node_serves 3
check "later changes arrive" change_reaches 3

check "node 3 is removed" limit rmdir "$M1/.join/$(address_of 3)"
check "it reports that as offline" reports 3 "$LAST offline no-quorum"
check "it has skipped no revision silently" is_continuous 3

check "node 1 is watched" follow 1
check "node 2 is killed" kill_node_of 2
check "the leader reports the loss" reports 1 "$LAST offline no-quorum"
check "umount -f ends its reader and its daemon" unmount_by_force
check "the other nodes stop" stop_cluster
check "node 1 is recovered" limit "$HUFFCTL" recover --data-dir "$WORK/d1" --yes
launch_node 1
check "it serves" node_serves 1
check "a reader of the old history gets a gap" \
	is "$(revision_at 1) gap too-old" first_line_from 1 $((LAST + 1))
check "it stops" stop_cluster

check_net_gone
finish
