#!/bin/sh
#
# Kills a follower in the middle of a write, while the third voter stores
# nothing. The leader must go on reading if it knew of that voter's state, and
# otherwise explain the failure.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/bad_disks_lib.sh"

need_fuse
need_bad_disk
create_disk 256 "$WORK/d3" >"$OUTPUT" 2>&1 ||
	skip_all "no loop device can be mounted here"
NODE_OPTIONS="--request-timeout 5s --election-timeout 3000ms --disk-reserve 16MiB"

# put I TEXT
put() {
	in_shell sh 'echo "$2" >"$1"' "$WORK/m$1/key" "$2"
}

hang_log() {
	printf LOG >"$WORK/slow$1"
}

# The leader first gets the time to notice a lag, and to forget earlier reads.
lose_writer() {
	sleep 2
	hang_log 2
	put 2 unanswered &
	sleep 1
	kill_node_of 2
}

recovers() {
	rm -f "$WORK"/slow? "$WORK/d3/filler"
	launch_node 2
	poll put 2 old && poll holds "$WORK/m3/key" old && node_is 1 leader
}

fills_up() {
	cat /dev/zero >>"$WORK/d3/filler"
	grep disk-full "$WORK/n3.log"
}

must "three voters start" start_cluster 3
hang_log 3
check "a write leaves the stalled voter behind" put 2 old
check "the writer dies beside the stalled voter" lose_writer
check "the leader reads with the stalled voter" holds "$WORK/m1/key" old
check "the cluster recovers from the stall" recovers

hang_log 3
check "the writer dies before a stall can be noticed" lose_writer
check "the leader returns no value that may be old" is_unavailable limit cat "$WORK/m1/key"
check ".error says that the changes are not stored" \
	limit grep "no quorum stored the latest changes" "$WORK/m1/.error"
check "the cluster recovers from both failures" recovers

check "the third voter's disk fills up" poll fills_up
hang_log 3 # Its segment may still have room.
check "the writer dies beside the full voter" lose_writer
check "the leader reads with the full voter" holds "$WORK/m1/key" old
check "the cluster recovers from the full disk" recovers
check "the nodes stop" stop_cluster

finish
