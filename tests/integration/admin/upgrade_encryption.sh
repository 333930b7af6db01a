#!/bin/sh
#
# Upgrades a released cluster with a token behind relays. It must become
# encrypted, and refuse plain text once the upgrade is finished, also after a
# restart. The cluster then moves from the token to certificates.
#
# Usage: upgrade_encryption.sh COMMIT
#
# The release is built below $RELEASES.

# shellcheck source=tests/integration/lib/lib.sh
. "$(dirname "$0")/../lib/lib.sh"
# shellcheck source=tests/integration/lib/cluster_lib.sh
. "$(dirname "$0")/../lib/cluster_lib.sh"
# shellcheck source=tests/integration/lib/docs_lib.sh
. "$(dirname "$0")/../lib/docs_lib.sh"
# shellcheck source=tests/integration/lib/rolling_lib.sh
. "$(dirname "$0")/../lib/rolling_lib.sh"
# shellcheck source=tests/integration/lib/encryption_lib.sh
. "$(dirname "$0")/../lib/encryption_lib.sh"

need_fuse
RELEASE=${RELEASES:?a directory for releases}/${1:?a commit}
OLD=$RELEASE/build/fs/huffleraft
NEW=$HUFFLERAFT
(umask 077 && echo "a token of a released cluster" >"$WORK/token")
TOKEN="--cluster-token-file $WORK/token"
CERTIFICATE="--cert-file $WORK/ca/node.crt --key-file $WORK/ca/node.key
	--trusted-ca-file $WORK/ca/ca.crt"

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
	: >"$WORK/n1.log"
	: >"$WORK/n4.log"
	HUFFLERAFT=$OLD
	launch_node 4 "$@"
	HUFFLERAFT=$NEW
	node_becomes 4 unjoined
}

refuses_release_as_client() {
	launch_release --join "$(address_of 1)" &&
		has_logged 1 "connection-refused.*0.1.0, which is too old" &&
		has_logged 4 "join-failed.*Protocol not supported" && stop_node_of 4
}

refuses_to_invite_release() {
	launch_release && fails_with "Protocol not supported" \
		limit mkdir "$WORK/m1/.join/$(address_of 4)" &&
		has_logged 1 "connection-refused.*0.1.0, which is too old" &&
		has_logged 4 "version of the protocol" && stop_node_of 4
}

check "the release is built" \
	"$(dirname "$0")/../../compat/build_release.sh" "$1" "$RELEASE"
check "the relays start" start_relays 1 2 3
HUFFLERAFT=$OLD
NODE_OPTIONS="$RELAXED_OPTIONS $TOKEN"
check "three nodes of the release" start_relayed 3
[ "$FAILED" = 0 ] || finish
check "their values are visible" is_visible "a value of the release"

HUFFLERAFT=$NEW
roll upgrade "$TOKEN" 1 2
check "only the new nodes encrypt" poll json_is 1 .members \
	"all(m['encrypted'] == (m['name'] != 'n3') == (m['version'] != '0.1.0')
	     for m in it)"
roll upgrade "$TOKEN" 3
check "no value is visible" is_hidden "a value before the finish"
check "the upgrade is finished" \
	in_shell sh 'echo finish >"$1/.ctl/upgrade"' "$WORK/m1"
check "n1 knows it" poll json_is 1 .status.json "it['cluster_version'] > 1"
check "the release cannot ask to join" refuses_release_as_client
check "the release cannot be added" refuses_to_invite_release

# No other node can tell n1 the version.
check "all stop" stop_cluster
launch_relayed 1
check "n1 starts alone" has_logged 1 node-started
check "it still refuses the release" refuses_release_as_client
launch_relayed 2
launch_relayed 3
check "all are connected again" all_connected 1 2 3

check "a CA is created" documented_in "$WORK/ca" Certificates 1
check "and a certificate" documented_in "$WORK/ca" Certificates 2
roll both "$TOKEN $CERTIFICATE" 1 2 3
roll certificate "$CERTIFICATE" 1 2 3
check "no value is visible" is_hidden "a value behind certificates"
check "every line is there once" is_complete "$WORK/m1/log"
check "all stop" stop_cluster

finish
