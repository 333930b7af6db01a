#!/bin/sh
#
# Starts nodes for an experiment on a machine that is configured for a real
# cluster. They must not become members of it, and must name the file.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/formation_lib.sh"

need_fuse
[ "$(id -u)" = 0 ] || skip_all "only root has a network of its own"

CONFIG=$WORK/huffleraft.conf
HOST=192.0.2.1
REAL=$HOST:$((BASE_PORT + 1))

must "the machine gets an address" ip address add "$HOST/32" dev lo
launch_node 1 --bootstrap --insecure --listen "$REAL"
check "the real cluster starts" node_serves 1

echo "join = $REAL" >"$CONFIG"
launch_node 2 --config "$CONFIG"
check "a node on loopback is refused" \
	health_says 2 "^unjoined: .*has a loopback address.*; give --listen"
check "its log names the file" grep "info starting .* config=$CONFIG" "$WORK/n2.log"
check "it is not added by hand either" exits_with 1 "not a loopback" \
	limit "$HUFFCTL" member add "$(address_of 2)" --mount "$WORK/m1"
check "the cluster is unchanged" is "$REAL" limit ls "$WORK/m1/.join"
check "all stop" stop_cluster

select_node 3
echo "bootstrap-expect = 3" >>"$CONFIG"
check "an error of the node names the file" \
	refuses 2 "set by $CONFIG:2" --config "$CONFIG" --bootstrap
echo "election-timeout = 20s" >"$CONFIG"
check "a conflict between options names the file" \
	refuses 2 "set by $CONFIG:1" --config "$CONFIG"
check "an error that mentions no setting names the file" \
	refuses 2 "read from $CONFIG" --config "$CONFIG" --election-timeout 1s --learner

finish
