# shellcheck shell=sh
# shellcheck disable=SC2034 # Variables of lib.sh.
# Library of the stories whose nodes live in network namespaces of their own;
# to be sourced after cluster_lib.sh.
#
# Node I has the address 10.77.0.I, port 8740, in the namespace ${PREFIX}I; a
# bridge in the namespace ${PREFIX}0 joins them. Whatever way the story ends,
# they go.

PREFIX=hr$$
BRIDGE=${PREFIX}b
NET_NODES= # The numbers of the nodes that there is a namespace for.

in_net() {
	name=$1
	shift
	ip netns exec "$PREFIX$name" "$@"
}

# make_net N: for the nodes 1 to N.
make_net() {
	NET_NODES=$(seq "$1")
	ip netns add "${PREFIX}0" &&
		in_net 0 ip link add "$BRIDGE" type bridge &&
		in_net 0 ip link set "$BRIDGE" up || return 1
	for i in $NET_NODES; do
		ip netns add "$PREFIX$i" &&
			ip link add "${PREFIX}v" netns "$PREFIX$i" type veth \
				peer name "${PREFIX}p$i" netns "${PREFIX}0" &&
			in_net 0 ip link set "${PREFIX}p$i" master "$BRIDGE" up &&
			in_net "$i" ip address add "10.77.0.$i/24" \
				dev "${PREFIX}v" &&
			in_net "$i" ip link set "${PREFIX}v" up &&
			in_net "$i" ip link set lo up || return 1
	done
}

remove_net() {
	for i in $NET_NODES 0; do
		ip netns delete "$PREFIX$i" 2>/dev/null
	done
}
# The status with which the story ends stays what it is.
clean_up_net() {
	status=$?
	remove_net
	(exit "$status")
	clean_up
}
trap clean_up_net EXIT

# need_net N: what make_net() does; a story that cannot have it ends.
need_net() {
	make_net "$1" >"$WORK/net" 2>&1 ||
		skip_all "no network namespaces: $(cat "$WORK/net")"
}

# The last check of a story: nothing of it stays behind.
check_net_gone() {
	remove_net
	trap clean_up EXIT
	check "no namespace stays behind" not sh -c \
		"ip netns list | grep '^$PREFIX'"
}

# cut I J: what I sends does not reach J.
cut() {
	in_net "$2" nft add table inet cut &&
		in_net "$2" nft add chain inet cut in \
			'{ type filter hook input priority 0; }' &&
		in_net "$2" nft add rule inet cut in ip saddr "10.77.0.$1" drop
}

# alone I: nothing to it and from it.
alone() {
	for j in $NET_NODES; do
		[ "$j" = "$1" ] || { cut "$1" "$j" && cut "$j" "$1"; } ||
			return 1
	done
}

heal() {
	for i in $NET_NODES; do
		in_net "$i" nft flush ruleset || return 1
	done
}

NODE_OPTIONS="$NODE_OPTIONS --insecure"

address_of() {
	echo "10.77.0.$1:8740"
}

# The namespace of a process is not that of its mount's users.
prefix_of() {
	echo "ip netns exec $PREFIX$1 nsenter --mount=/proc/$$/ns/mnt"
}
