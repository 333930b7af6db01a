#!/bin/sh
#
# Checks that a member which merely falls behind is not taken for an old copy, while
# the others keep writing and repeat what it has acknowledged.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/net_lib.sh"
. "$(dirname "$0")/../lib/copied_data_lib.sh"

need_fuse
need_net 3
NODE_OPTIONS="$NODE_OPTIONS --disk-reserve 1M"

# Outlasts the second after which the members repeat what they know.
is_trusted() {
	sleep 1.5
	not has_logged "quarantined " 1 2 3 && poll write_values 3 key &&
		poll has_more_lines "$(limit cat "$WORK/m2/lines" | wc -l)"
}

# has_more_lines N: succeeds if the writer in the background has passed that many.
has_more_lines() {
	[ "$(limit cat "$WORK/m2/lines" | wc -l)" -gt "$1" ]
}

# write_mebibytes N: overwrites one file, so that only the Raft log grows.
write_mebibytes() {
	in_shell sh 'for i in $(seq "$2"); do head -c 1M /dev/zero >"$1" || exit; done' "$WORK/m1/big" "$1"
}

is_full() {
	head -c 1G /dev/zero >>"$WORK/disk/filler"
	write_mebibytes 4 && health_is 3 disk-full
}

start_member() {
	start_again 3 --data-dir "$WORK/disk/data" --join "$(address_of 1)" "$@"
}

mkdir "$WORK/disk"
must "node 3 has a disk of its own" mount -t tmpfs -o size=400M tmpfs "$WORK/disk"
track_mount "$WORK/disk"
must "two nodes start" start_cluster 2
must "node 3 joins" start_member
must "all vote" all_connected 1 2 3
while sleep 0.02; do echo line >>"$WORK/m2/lines"; done &
WRITER=$!
track_pid "$WRITER"

must "node 3 leads" poll ctl_on 1 leader n3
check "a new leader is trusted" is_trusted
must "node 3 is killed" kill_node_of 3
must "node 3 starts again" start_member --keep-mount
check "a leader that has crashed is trusted" is_trusted
must "node 3 reloads" in_net 3 timeout "$CALL_LIMIT" "$HUFFCTL" reload "$(pid_of 3)"
check "a member that has reloaded is trusted" is_trusted

must "node 1 leads" poll ctl_on 1 leader n1
must "node 3 hears only the other follower" cut 1 3
sleep 2
must "the cut is healed" heal
check "a member whose entries were held up is trusted" is_trusted

must "the link to node 3 is slow" in_net 0 tc qdisc add dev "${PREFIX}p3" root tbf rate 4mbit burst 16k latency 1s
must "node 3 falls behind" write_mebibytes 1
check "a member behind a slow link is trusted" is_trusted
must "the link is fast again" in_net 0 tc qdisc delete dev "${PREFIX}p3" root

must "node 3 stops" stop_node_of 3
must "the others compact their Raft logs" write_mebibytes 150
must "node 3 returns" start_member
must "it has needed a snapshot" has_logged " checkpoint-installed " 3
check "a member that has installed a snapshot is trusted" is_trusted

must "the disk of node 3 fills up" poll is_full
sleep 2
rm "$WORK/disk/filler"
check "a member whose disk was full is trusted" is_trusted

kill "$WRITER" && untrack_pid "$WRITER"
check "all nodes stop" stop_cluster
check_net_gone
finish
