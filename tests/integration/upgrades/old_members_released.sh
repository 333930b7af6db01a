#!/bin/sh
#
# Recovers one node of a released cluster. Old members that still run the
# release stop serving. Those of release 0.1.0 go on until they are upgraded,
# and the recovered node reports them.
#
# Usage: old_members_released.sh RELEASE
#
# The release is built below $RELEASES.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/release_lib.sh"
. "$(dirname "$0")/../lib/formation_lib.sh"

need_fuse
select_release "${1:?a release}"
(umask 077 && echo "a token of a released cluster" >"$WORK/token")
NODE_OPTIONS="$NODE_OPTIONS --cluster-token-file $WORK/token"

must "the release is built" build_release
HUFFLERAFT=$OLD
must "three nodes of the release start" start_cluster 3
check "a key is written" write_key 1 v1
check "node 1 stops" stop_node_of 1
check "it is recovered" limit "$HUFFCTL" recover --yes --data-dir "$WORK/d1"

HUFFLERAFT=$NEW
launch_node 1 --join "$(list_of 1 2 3)"
check "it starts" node_serves 1
for i in 2 3; do
	check "it refuses node $i" poll grep \
		"connection-refused .*address=$(address_of "$i")" "$WORK/n1.log"
done
if release_has 2; then
	for i in 2 3; do
		check "node $i stops serving" health_says "$i" '^superseded: '
	done
	check "the recovered node is healthy" health_says 1 '^ok$'
else
	check "the old members write" write_key 2 old
	check "the recovered node reports them" health_says 1 '^other-cluster: '
fi
check "the recovered node has its own data" holds "$WORK/m1/key" v1
check "it accepts a write" write_key 1 recovered

for i in 2 3; do
	check "node $i stops" stop_node_of "$i"
	launch_node "$i"
	check "upgraded, it is told what to do" health_says "$i" '^superseded: '
done
check "all stop" stop_cluster

finish
