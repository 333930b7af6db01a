#!/bin/sh
#
# A member loses its data, and --bootstrap makes it a second cluster. Removing it
# while it runs would make that cluster writable, so all advice must begin with
# stopping it. The test then follows the advice.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/formation_lib.sh"

need_fuse

(umask 077 && echo "the token of this cluster" >"$WORK/token")
NODE_OPTIONS="$NODE_OPTIONS --cluster-token-file $WORK/token"
ADVICE="that node, and then run huffctl member remove"

# The members are down meanwhile, so the second cluster takes a write.
bootstrap_again() {
	stop_cluster && rm -r "$WORK/d3" && launch_node 3 --bootstrap &&
		node_serves 3 && write_key 3 second &&
		launch_node 1 && launch_node 2 && node_serves 1 && node_serves 2
}

exported_key() {
	limit "$HUFFCTL" export --data-dir "$WORK/aside" | tar -xO --wildcards '*key'
}

must "a cluster of three starts" start_cluster 3
must "a key is written" write_key 1 first
must "node 3 loses its data and bootstraps" bootstrap_again

check "a member's status advises stopping the node first" \
	poll eval 'ctl_on 1 status | grep "; stop $ADVICE$"'
check "a member's doctor advises stopping the node first" \
	poll exits_with 1 "Stop $ADVICE." ctl_on 1 doctor
check "a refused removal of another member advises stopping the node first" \
	exits_with 75 "stop it for good and run huffctl member remove" ctl_on 1 member remove n2
check "the node's own .health has all steps in that order" \
	health_says 3 "^other-cluster: .*stop this node, run huffctl member remove.*move.*--join"

must "node 3 stops" stop_node_of 3
check "the stopped node is removed" ctl_on 1 member remove "$(address_of 3)"
mv "$WORK/d3" "$WORK/aside"
launch_node 3 --join "$(address_of 1)"
check "the three nodes are one cluster again" is_one_cluster 1 2 3
check "node 3 has the first cluster's key" holds "$WORK/m3/key" first
check "export saves what the second cluster had stored" is second exported_key
check "all stop" stop_cluster

finish
