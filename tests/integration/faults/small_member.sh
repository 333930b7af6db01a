#!/bin/sh
#
# A member whose disk cannot hold the leader's history joins, and catches up
# although its own history takes the space. The leader loses none of its own.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse
[ "$(id -u)" = 0 ] || skip_all "only root can mount a small file system"
NODE_OPTIONS="$NODE_OPTIONS --history-bytes 2GiB --disk-reserve 8MiB"
M=$WORK/m1
# The leader rewrites 350 MiB twice, and pauses in between for as long as both.
WAIT_LIMIT=$((WAIT_LIMIT * 5))

# give_disk I MIB
give_disk() {
	mkdir "$WORK/d$1" && mount -t tmpfs -o "size=$2m,mode=700" tmpfs "$WORK/d$1" &&
		track_mount "$WORK/d$1"
}

# overwrite FILE MIB TIMES
overwrite() {
	for _ in $(seq "$3"); do
		limit dd if=/dev/urandom of="$M/$1" bs=1M count="$2" status=none || return 1
	done
}

# Sets FIRST and FIRST_SUM to the oldest version of a file.
write_history() {
	overwrite busy 8 1 && FIRST=$(cat "$M/.revision") &&
		FIRST_SUM=$(cksum <"$M/busy") && overwrite busy 8 55 &&
		overwrite removed 150 1 && limit mkdir "$M/.rev/point" &&
		limit rm "$M/removed" &&
		stop_node_of 1 && start_cluster 1 # That deletes the inode.
}

leader_has_its_history() {
	is "$FIRST_SUM" in_shell sh 'cksum <"$1"' "$M/.rev/$FIRST/busy"
}

has_history_above() {
	[ "$(status_field 2 history-bytes)" -gt $(($1 << 20)) ]
}

resize_disk() {
	mount -o "remount,size=$1m" "$WORK/d2"
}

give_disk 1 3000
give_disk 2 400
must "a node starts" start_cluster 1
check "it gets more than 440 MiB of history" write_history
launch_node 2 --learner --join "$(address_of 1)"
check "a node with 400 MiB joins" node_serves 2
check "it has the tree" limit cmp "$M/busy" "$WORK/m2/busy"
check "its snapshot was shrunk" grep 'checkpoint-shrunk.*result="done"' "$WORK/n1.log"
check "at the first request" not grep join-failed "$WORK/n2.log"
check "the leader keeps its history" leader_has_its_history
check "its disk never filled" not grep -E 'disk-full|abandoned' "$WORK/n2.log"
check "it has a part of the history" poll has_history_above 16

check "the small member has the named point" limit cmp "$M/.rev/point/removed" "$WORK/m2/.rev/point/removed"

give_disk 3 250
launch_node 3 --learner --join "$(address_of 1)"
check "a node without room for the point joins" node_serves 3
check "it lacks those contents" fails_with "too large" \
	limit cat "$WORK/m3/.rev/point/removed"
check ".error suggests another member for the missing contents" grep "another member" "$WORK/m3/.error"
check "revert suggests another member for the missing contents" exits_with 1 "another member" \
	limit "$HUFFCTL" revert --yes --to point "$WORK/m3"
check "doctor says why" poll exits_with 1 "snapshot was cut" \
	limit "$HUFFCTL" doctor --mount "$WORK/m3"
check "it stops" stop_node_of 3
launch_node 3 --history-retention 0
check "it starts without a history" node_serves 3
check "the node without a history lacks the point's whole tree" \
	poll fails_with "Stale" limit ls "$WORK/m3/.rev/point"
check "it can remove the point" limit rmdir "$WORK/m3/.rev/point"
check "it is removed itself" limit "$HUFFCTL" member remove n3 --mount "$M"
check "the removed node stops" stop_node_of 3

check "the other one's disk grows" resize_disk 900
check "the history grows with the disk" eval 'overwrite busy 8 30 && poll has_history_above 240'
history_mib=$(($(status_field 2 history-bytes) >> 20))
check "it stops" stop_node_of 2
check "the tree grows beyond the log" eval 'overwrite large 340 1 && overwrite busy 8 8'
check "the disk shrinks until the tree does not fit beside the history" resize_disk $((history_mib + 330))
mark_log
launch_node 2
check "it makes room, and catches up" poll new_log_has 'checkpoint-installed.*result="done"'
check "it serves" node_serves 2
check "it has the tree" limit cmp "$M/large" "$WORK/m2/large"
check "the leader keeps its history" leader_has_its_history
check "both have the same hash" poll limit "$HUFFCTL" check --cluster --mount "$M"
check "all stop" stop_cluster
check "its records are consistent" limit "$HUFFCTL" check --data-dir "$WORK/d2"

finish
