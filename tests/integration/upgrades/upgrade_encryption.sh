#!/bin/sh
#
# Upgrades a released cluster behind relays. It must stay encrypted, and refuse
# the release once the upgrade is finished, also after a restart. The cluster then
# changes from certificates to a token.
#
# Usage: upgrade_encryption.sh RELEASE
#
# The release is built below $RELEASES.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/release_lib.sh"
. "$(dirname "$0")/../lib/docs_lib.sh"
. "$(dirname "$0")/../lib/rolling_lib.sh"
. "$(dirname "$0")/../lib/encryption_lib.sh"

need_fuse
select_release "${1:?a release}"
(umask 077 && echo "a token of a released cluster" >"$WORK/token")
TOKEN="--cluster-token-file $WORK/token"
CERTIFICATE="--cert-file $WORK/ca/node.crt --key-file $WORK/ca/node.key
	--trusted-ca-file $WORK/ca/ca.crt"
TOO_OLD="too old for cluster version $NEWEST"

# Overrides the one that restart_under_load uses.
restart() {
	stop_node_of "$1" && launch_relayed "$1" && node_serves "$1"
}

# roll NAME OPTIONS I...: restarts these nodes in turn, with these credentials.
roll() {
	step=$1
	NODE_OPTIONS="$RELAXED_OPTIONS $2"
	shift 2
	for node in "$@"; do
		restart_under_load "$node" "$step.n$node"
	done
}

# launch_release [OPTION...]: starts an empty node 4 of the release.
launch_release() {
	rm -rf "$WORK/d4"
	clear_logs "$WORK"/n[14].log
	HUFFLERAFT=$OLD
	launch_node 4 "$@"
	HUFFLERAFT=$NEW
	node_becomes 4 unjoined
}

refuses_release_as_client() {
	launch_release --join "$(address_of 1)" &&
		poll has_logged "connection-refused.*$RELEASE, which is too old" 1 &&
		poll has_logged "join-failed.*Protocol not supported" 4 && stop_node_of 4
}

# The leader, which can be any node, connects to it.
refuses_to_invite_release() {
	launch_release && fails_with "Protocol not supported" \
		limit mkdir "$WORK/m1/.join/$(address_of 4)" &&
		poll grep -q "connection-refused.*$RELEASE, which is too old" \
			"$WORK"/n[123].log &&
		poll has_logged "$TOO_OLD" 4 && stop_node_of 4
}

must "the release is built" build_release
must "a CA is created" documented_in "$WORK/ca" Certificates 1
must "a certificate is created" documented_in "$WORK/ca" Certificates 2
must "the relays start" start_relays 1 2 3
HUFFLERAFT=$OLD
NODE_OPTIONS="$RELAXED_OPTIONS $CERTIFICATE"
must "three nodes of the release" start_relayed 3
check "their values are hidden" is_hidden "a value of the release"

HUFFLERAFT=$NEW
roll upgrade "$CERTIFICATE" 1 2
check "each node encrypts" poll json_is 1 .members "all(m['encrypted'] for m in it)"
check "the versions replicate a value" replicates "a value of a mixed cluster"
check "none was visible" not grep -aF "a value of" "$WORK/traffic"
roll upgrade "$CERTIFICATE" 3
check "no value is visible" is_hidden "a value before the finish"
finish_unless_older
check "the upgrade is finished" finish_upgrade 1
check "n1 knows it" poll has_version 1 "$NEWEST"
check "the release cannot ask to join" refuses_release_as_client
check "the release cannot be added" refuses_to_invite_release

# No other node can tell n1 the version.
check "all stop" stop_cluster
launch_relayed 1
check "n1 starts alone" poll has_logged node-started 1
check "it still refuses the release" refuses_release_as_client
launch_relayed 2
launch_relayed 3
check "all are connected again" all_connected 1 2 3

roll both "$TOKEN $CERTIFICATE" 1 2 3
roll second "$TOKEN" 1 2 3
check "no value is visible" is_hidden "a value with the new credentials"
check "every line is there once" is_complete "$WORK/m1/log"
check "all stop" stop_cluster

finish
