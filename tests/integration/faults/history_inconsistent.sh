#!/bin/sh
#
# Damages one member's history so that pruning would delete a present file. That
# member must say so and serve on, and replacing it must help.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse
BYTES=200000
REASON="an existing file is recorded as removed"

damage_node_3() {
	inode=$(limit stat -c %i "$WORK/m3/file") && stop_node_of 3 &&
		"$TOOLS/corrupt_history" "$WORK"/d3/db-* "$inode" "$BYTES" || return 1
	launch_node 3
	node_serves 3 && all_connected 1 2 3
}

replace_node_3() {
	limit "$HUFFCTL" member remove --mount "$WORK/m1" n3 && stop_node_of 3 &&
		rm -r "$WORK/d3" && join_node 3 && all_connected 1 2 3
}

backup_has_file() {
	limit "$HUFFCTL" snapshot save --mount "$WORK/m3" "$WORK/snap" &&
		limit "$HUFFCTL" snapshot export "$WORK/snap" file | tar -xO | cmp - "$WORK/file"
}

has_pruned() {
	is 0 status_field "$1" history-bytes
}

forget() {
	limit "$HUFFCTL" history forget --before now --mount "$WORK/m1"
}

head -c "$BYTES" /dev/urandom >"$WORK/file"
must "three nodes start" start_cluster 3
must "a file is written" limit cp "$WORK/file" "$WORK/m1/file"
must "a node restarts with a damaged history" damage_node_3
must "all nodes get something to prune" forget

check ".health names the failed invariant" \
	poll limit grep "^history-inconsistent: .*$REASON" "$WORK/m3/.health"
check "doctor names the remedy for an inconsistent history" \
	exits_with 1 "replace this node" limit "$HUFFCTL" doctor --mount "$WORK/m3"
check "an intact member still prunes" poll has_pruned 1
check "the damaged member prunes nothing" not has_pruned 3
check "the damaged member keeps the file" limit cmp "$WORK/file" "$WORK/m3/file"
check "the damaged member accepts a change" limit mkdir "$WORK/m3/later"
check "the members' trees stay equal" limit "$HUFFCTL" check --cluster --mount "$WORK/m1"
check "a backup of the damaged member has the file's contents" backup_has_file
check "the daemon logs the failed invariant once" \
	is 1 grep -c "error history-inconsistent reason=\"$REASON\"" "$WORK/n3.log"

must "the damaged member is replaced" replace_node_3
must "all nodes get more to prune" forget
check "the replaced member prunes" poll has_pruned 3
check "the replaced member is healthy" poll holds "$WORK/m3/.health" ok
check "all nodes stop cleanly" stop_cluster

finish
