#!/bin/sh
#
# Checks that .health reports an exhausted quota and other members' full disks
# on every node, and that the log records elections and the loss and return of
# quorum.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse

M1=$WORK/m1
M2=$WORK/m2

# both_report PATTERN: waits until .health matches on both nodes.
both_report() {
	poll limit grep -E -- "$1" "$M1/.health" &&
		poll limit grep -E -- "$1" "$M2/.health"
}

# logged I PATTERN: waits until node I's log matches.
logged() {
	poll grep -E -- "$2" "$WORK/n$1.log"
}

# write NAME BYTES: writes that many zeros through node 2. Without notrunc, the dd of uutils
# would create the file although the write is refused.
write() {
	limit dd if=/dev/zero of="$M2/$1" bs="$2" count=1 conv=notrunc status=none
}

launch_node 1 --bootstrap --quota-bytes 100000 --max-inodes 4
must "the leader starts with limits" node_becomes 1 leader
must "a follower joins without them" join_node 2
check "both are ok" both_report "^ok$"

check "an oversized write is refused" fails_with "No space left" write a 200000
check "the refusal does not change .health" holds "$M2/.health" ok
check "a write leaves a few bytes" write a 99000
check "the next one is refused" fails_with "No space left" write b 4000
check "both report the quota" both_report "^quota: 99000 of 100000 bytes"
check "the log has it" logged 2 "warning quota-reached "
check "the file is removed" limit rm "$M2/a"
check "both are ok again" both_report "^ok$"

check "the last inodes are used" limit mkdir "$M2/c" "$M2/d" "$M2/e"
check "both report the quota" both_report "^quota: 4 of 4 inodes"
check "one is freed" limit rmdir "$M2/c"
check "both are ok again" both_report "^ok$"

check "the log has the leader" \
	logged 2 "info leader-changed .*address=$(address_of 1) "
check "the log has the new member" logged 1 "info members-changed voters=2 "
check "the log names the operation" logged 1 'member-operation op=1 .* result="done" operation=add$'
check "the follower is killed" kill_node_of 2
check "the log has the loss of quorum" logged 1 "warning quorum-lost reachable=1 .* cause=too-few-voters"
launch_node 2 --disk-reserve 1000TiB
check "the log has its return" logged 1 "info quorum-regained "
check "the other node reports the full disk" \
	poll limit grep "^cluster-full: " "$M1/.health"
check "the full node is mounted" node_serves 2
check "all stop" stop_cluster

launch_node 1 --election-timeout 100ms --heartbeat-interval 20ms
check "a member that is alone logs its election" logged 1 "info election-started "
check "it stops" kill_node_of 1

finish
