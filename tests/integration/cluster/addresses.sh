#!/bin/sh
#
# Forms one cluster from nodes that listen, join and connect by an IPv6 address,
# by a host name and by an IPv4 address.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse
has_ipv6() {
	python3 -c 'import socket
socket.socket(socket.AF_INET6).bind(("::1", 0))'
}
has_ipv6 2>"$OUTPUT" || skip_all "no IPv6 on loopback"

M1=$WORK/m1 M2=$WORK/m2 M3=$WORK/m3
A1="[::1]:$((BASE_PORT + 1))" A2=localhost:$((BASE_PORT + 2))
A3=$(address_of 3)

bootstrap() {
	launch_node 1 --bootstrap --listen "$A1"
	node_becomes 1 leader
}
start_unjoined() {
	launch_node 2 --listen "$A2"
	node_becomes 2 unjoined
}
joins() {
	launch_node 3 --listen "$A3" --join "$A2,$A1"
	node_serves 3
}
must "a node starts at an IPv6 address" bootstrap
must "a node starts at a host name" start_unjoined
check "it joins by its name" limit mkdir "$M1/.join/$A2"
check "it serves" node_serves 2
check "a node at an IPv4 address joins through the name" joins
check "all are connected" all_connected 1 2 3
check "each member is listed by its own address" \
	is "$(printf '%s\n' "$A1" "$A2" "$A3" | sort)" in_shell sh \
	'ls "$1/.join" | sort' "$M2"
check "a value is written" in_shell sh 'echo v1 >"$1/k"' "$M2"
check "the IPv6 node reads it" holds "$M1/k" v1
check "the IPv4 node reads it" holds "$M3/k" v1
check ".leader has the IPv6 address" limit grep -qF "$A1" "$M3/.leader"
transfer_leadership() {
	in_shell bash 'echo "$2" >"$1/.leader"' "$M3" "$A2" &&
		node_becomes 2 leader
}
check "leadership is transferred by host name" transfer_leadership
check "the IPv6 node is killed" kill_node_of 1
check "the others accept writes" in_shell sh 'echo v2 >"$1/k"' "$M3"
restart_first() {
	launch_node 1 --listen "$A1"
	node_serves 1
}
check "it comes back" restart_first
check "it has the new value" holds "$M1/k" v2
check "all are connected again" all_connected 1 2 3
check "it is removed by its address" limit rmdir "$M2/.join/$A1"
check "it reports its removal" node_becomes 1 removed
check "an invalid address is refused" fails_with "Invalid argument" \
	limit mkdir "$M2/.join/::1:$((BASE_PORT + 4))"
check "an address without a listener is refused" \
	fails_with "Connection refused" \
	limit mkdir "$M2/.join/[::1]:$((BASE_PORT + 4))"
check "all stop" stop_cluster

finish
