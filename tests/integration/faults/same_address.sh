#!/bin/sh
#
# Copies member 2 to machine 4, which has the member's own address, as with a copied
# tunnel. All links work, but that address leads node 1 to the original, and node 3
# to the clone.
#
# Usage: same_address.sh LEADER [secure] [learner]
#
# LEADER is 1, or 2 for the original, so that the evidence must pass two followers.
# "secure" adds TLS and leases. With "learner", node 3 is one.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/net_lib.sh"
. "$(dirname "$0")/../lib/copied_data_lib.sh"

need_fuse
need_net 4
LEADER=$1 ROLE=''
for word; do
	case $word in
	secure)
		(umask 077 && echo a-token-for-this-test >"$WORK/token")
		NODE_OPTIONS="$RELAXED_OPTIONS --cluster-token-file $WORK/token --read-mode lease"
		;;
	learner) ROLE=--learner ;;
	esac
done

# launch_copy I: starts the original, 2, or the clone, 4.
launch_copy() {
	launch_node "$1" --listen "$(address_of 2)" --join "$(address_of 1)" --request-timeout 3s
}

# Gives machine 4 the address of machine 2, on a link of its own to machine 3.
connect_clone() {
	in_net 4 ip link delete "${PREFIX}v" &&
		ip link add tunnel netns "${PREFIX}4" type veth peer name tunnel netns "${PREFIX}3" &&
		in_net 4 ip address add 10.77.0.2/24 dev tunnel &&
		in_net 4 ip link set tunnel up &&
		in_net 3 ip link set tunnel up &&
		in_net 3 ip route add 10.77.0.2 dev tunnel src 10.77.0.3
}

leads() {
	node_is "$1" leader || { ctl_on 1 leader "n$1" && false; }
}

# If node 3 is elected, the clone receives the entries and the original is the old copy.
finds_quarantined() {
	in_shell sh 'echo value >"$1"' "$WORK/m1/key"
	if node_is 4 quarantined; then
		LOSER=4 WINNER=2
	else
		LOSER=2 WINNER=4
		node_is 2 quarantined
	fi
}

must "node 1 starts" start_cluster 1
launch_copy 2
must "node 2 joins" all_connected 1 2
# shellcheck disable=SC2086 # It may be empty.
launch_node 3 --join "$(address_of 1)" $ROLE
must "node 3 joins" node_serves 3
[ -n "$ROLE" ] || must "node 3 votes" all_connected 1 2 3
must "node 2 stops" stop_node_of 2
must "its machine is cloned" copy_data d2 d4
must "the clone gets the same address" connect_clone
launch_copy 4
must "node 3 accepts the clone" poll has_logged " peer-connected .* name=n4 " 3
must "the clone mounts" poll test -e "$WORK/m4/.status"
must "nothing speaks against the clone yet" not node_is 4 quarantined
launch_copy 2
[ "$LEADER" = 1 ] || must "the original leads" poll leads 2

check "one of two copies with one address is quarantined" poll finds_quarantined
[ "$FAILED" = 0 ] || finish
check "the quarantined copy says that it lacks entries" health_is "$LOSER" "rolled-back: "
check "the quarantined copy refuses writes" is_unavailable limit mkdir "$WORK/m$LOSER/directory"
check "the quarantined copy refuses reads" poll is_unavailable limit cat "$WORK/m$LOSER/key"
check "the quarantined copy breaks off contact with its peer" \
	poll has_logged " member-quarantined .*rolled-back" 1 3
must "the quarantined copy stops" stop_node_of "$LOSER"
check "the other copy goes on writing" poll write_values "$WINNER" key
check "no other node is quarantined" not has_logged " quarantined " 1 3 "$WINNER"

check "all nodes stop" stop_cluster
check_net_gone
finish
