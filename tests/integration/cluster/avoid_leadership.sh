#!/bin/sh
#
# Sets avoid-leadership on node 3 by a reload, and removes it again.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse

start_second() {
	launch_node 2 --join "$(address_of 1)"
	node_serves 2
}

avoiders_at() {
	limit python3 -c 'import json, sys
print(*(m["name"] for m in json.load(open(sys.argv[1])) if m["avoids_leadership"]))' "$WORK/m$1/.members"
}

reload_with() {
	echo "$1" >"$WORK/n3.conf" && all_connected 1 2 3 && ctl_on 3 reload
}

# Leaves nodes 2 and 3 running, and only node 3 with the last write.
elect_third() {
	kill_node_of 2 && poll in_shell sh 'echo value >"$1/key"' "$WORK/m3" &&
		kill_node_of 1 && start_second
}

keeps_leading() {
	sleep 3 && node_is 3 leader
}

: >"$WORK/n3.conf"
must "node 1 starts" start_cluster 1
must "node 2 joins" start_second
launch_node 3 --join "$(address_of 1)" --keep-mount --config "$WORK/n3.conf"
must "node 3 joins" node_serves 3
check "no member avoids leadership by default" is "" avoiders_at 1

check "a reload applies avoid-leadership" reload_with "avoid-leadership = true"
check "the node's own .members shows the option" poll is n3 avoiders_at 3
check "another node's .members shows the option" poll is n3 avoiders_at 1
must "only node 3 can be elected" elect_third
check "the node hands leadership over" node_becomes 2 leader
check "the new leader has the last write" holds "$WORK/m2/key" value
launch_node 1
must "node 1 returns" node_serves 1
check "huffctl leader can choose the node" poll ctl_on 2 leader n3
check "the choice of huffctl leader holds" keeps_leading

check "a reload removes avoid-leadership" reload_with ""
check ".members no longer shows the option" poll is "" avoiders_at 1
must "only node 3 can be elected" elect_third
check "without the option, the node keeps leading" keeps_leading
check "all stop" stop_cluster
finish
