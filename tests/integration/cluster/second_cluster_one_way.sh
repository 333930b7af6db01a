#!/bin/sh
#
# A member loses its data, and --bootstrap makes it a second cluster. Its old cluster
# can dial it, but rejects its calls. It must serve nothing for as long as it is dialled.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/formation_lib.sh"
. "$(dirname "$0")/../lib/net_lib.sh"

need_fuse
need_net 3
(umask 077 && echo "the token of this cluster" >"$WORK/token")
NODE_OPTIONS="$RELAXED_OPTIONS --cluster-token-file $WORK/token"

reject_calls_of() {
	in_net "$1" nft 'table inet cut { chain out { type filter hook output priority 0;
		tcp dport 8740 reject with tcp reset; }; }'
}

# refuses_writes_for SECONDS
refuses_writes_for() {
	end=$(($(now_ms) + $1 * 1000))
	while [ "$(now_ms)" -lt "$end" ]; do
		fails_with "Read-only" write_key 3 second >/dev/null &&
			limit grep -q "^other-cluster: " "$WORK/m3/.health" || return 1
	done
}

must "a cluster of three starts" start_cluster 3
must "node 3 stops" stop_node_of 3
rm -r "$WORK/d3"
must "the calls of node 3 are rejected" reject_calls_of 3
launch_node 3 --bootstrap --election-timeout 1s --heartbeat-interval 100ms --request-timeout 2s
must "node 3 mounts" poll is_mounted "$WORK/m3"
must "node 3 stops serving" poll fails_with "No medium" limit ls "$WORK/m3/.stale"
check "node 3 takes no write while its old cluster dials it" refuses_writes_for 15

for i in 1 2; do
	must "node $i stops" stop_node_of "$i"
done
check "node 3 is healthy once its old cluster is silent" health_says 3 '^ok$'
check "node 3 takes a write once its old cluster is silent" poll write_key 3 second
must "node 3 stops" stop_node_of 3
check_net_gone

finish
