#!/bin/sh
#
# Tests full disks in a three-node cluster. With one full disk writes continue,
# even if that node was the leader. With two, writes fail with ENOSPC on all
# mounts, and rm still works.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse

# restart_with RESERVE I: restarts node I with that --disk-reserve.
restart_with() {
	stop_node_of "$2" || return 1
	launch_node "$2" --disk-reserve "$1"
	node_serves "$2" && all_connected 1 2 3
}

# A huge reserve makes the node treat its disk as full.
fill_disk_of() {
	restart_with 1000TiB "$1"
}

is_full() {
	limit grep -q 'free-bytes.*full' "$WORK/m$1/.status"
}

write_everywhere() {
	for i in 1 2 3; do
		in_shell bash 'for i in $(seq 20); do
			echo "$2.$i" >"$1.$i" || exit 1
		done' "$WORK/m$i/$1" "$i" || return 1
	done
}

# The full node can hand leadership back before the request for the transfer is answered,
# which then fails. So look for its election in its log.
elects_full_node() {
	select_node 3
	mark_log
	in_shell sh 'echo n3 >"$1"' "$WORK/m1/.leader"
	new_log_has " leader-changed .* address=$(address_of 3) "
}

must "three nodes start" start_cluster 3
check "the third one's disk is full" fill_disk_of 3
check "its .status reports that" poll is_full 3
check "writing works on all mounts" write_everywhere one
check "leadership is transferred to the full node" poll elects_full_node
check "writing works on all mounts meanwhile" write_everywhere two
check "another node takes over" poll leader_number 1 2

check "the second one's disk is full, too" fill_disk_of 2
check "its .status reports that" poll is_full 2
for i in 1 2 3; do
	check "n$i: a write fails with ENOSPC" \
		poll fails_with "No space left on device" \
		in_shell bash 'echo v >"$1"' "$WORK/m$i/key"
	check "n$i: rm works" limit rm "$WORK/m$i/one.$i"
done
check "the second one has free space again" restart_with 1MiB 2
check "writing works again" poll write_everywhere three
check "all nodes stop" stop_cluster

finish
