#!/bin/sh
#
# Tests members that are addressed by host name. They must connect although a
# name server is down, and report a failed lookup as such. Checks for loopback
# and wildcard addresses must use the resolved address.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse
# isolated.sh gives root its own mounts and its own loopback interface.
if [ "$(id -u)" != 0 ] || [ "${TMPDIR:-}" != /run/tmp ]; then
	skip_all "it needs the namespaces of isolated.sh"
fi

echo "127.0.1.1 myhost" >"$WORK/hosts"
echo "hosts: files dns" >"$WORK/nsswitch.conf"
echo "nameserver 127.0.0.52" >"$WORK/resolv.conf"
for file in hosts nsswitch.conf resolv.conf; do
	mount --bind "$WORK/$file" "/etc/$file" ||
		skip_all "/etc/$file cannot be replaced"
done

# 127.0.0.51 never answers; 127.0.0.52 resolves every name to 127.0.0.1.
python3 -c 'import socket, sys
silent, good = (socket.socket(type=socket.SOCK_DGRAM) for _ in range(2))
silent.bind(("127.0.0.51", 53))
good.bind(("127.0.0.52", 53))
open(sys.argv[1], "w").close()
while True:
    query, client = good.recvfrom(512)
    question = query[12:query.index(0, 12) + 5]
    is_ipv4 = question[-4:-2] == b"\0\1"
    reply = query[:2] + bytes([0x81, 0x80, 0, 1, 0, is_ipv4, 0, 0, 0, 0]) + question
    if is_ipv4:
        reply += bytes([0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 0, 0, 4, 127, 0, 0, 1])
    good.sendto(reply, client)' "$WORK/listening" &
track_pid $!
must "the name servers start" poll test -e "$WORK/listening"

name_of() {
	echo "n$1.test:$((BASE_PORT + $1))"
}
named_cluster() {
	launch_node 1 --bootstrap --advertise "$(name_of 1)" && node_serves 1 &&
		launch_node 2 --join "$(name_of 1)" --advertise "$(name_of 2)" &&
		node_serves 2 && all_connected 1 2
}
restart() {
	stop_node_of "$1" && launch_node "$1" --advertise "$(name_of "$1")" &&
		node_serves "$1"
}
# After this, neither node has an address from an earlier connection.
restart_both() {
	stop_any_nodes && launch_node 1 --advertise "$(name_of 1)" "$@" &&
		launch_node 2 --advertise "$(name_of 2)" "$@"
}
check "two members are known by name" named_cluster

printf 'nameserver 127.0.0.51\nnameserver 127.0.0.52\n' >"$WORK/resolv.conf"
check "both restart while the first name server is down" restart_both
check "they connect" node_serves 1

dialler=2
grep " peer-connected " "$WORK/n1.log" | tail -n 1 | grep -q dialled=1 && dialler=1
printf 'nameserver 127.0.0.51\noptions timeout:2 attempts:1\n' >"$WORK/resolv.conf"
check "with no name server, the last address still works" restart $((3 - dialler))

check "both restart with no name server" restart_both --request-timeout 3s
blames_lookup() {
	[ -e "$WORK/m1/.status" ] && refuses_reads 1 &&
		limit grep -q "name lookup failed" "$WORK/m1/.error"
}
check ".error blames the lookup" poll blames_lookup
check "the log names the host" grep -q " lookup-failed host=n2.test" "$WORK/n1.log"
check "both stop" stop_cluster

# A lookup then takes minutes, which is far longer than a stop may take.
printf 'nameserver 127.0.0.51\noptions timeout:30 attempts:5\n' >"$WORK/resolv.conf"
check "both start while the name server is silent" restart_both --request-timeout 3s
check "they mount" poll test -e "$WORK/m1/.status" -a -e "$WORK/m2/.status"
check "a stop does not wait for the lookup" stop_cluster

# ---- A name with both families --------------------------------------------

# This namespace has no route for IPv6.
printf '2001:db8::2 n2.test\n127.0.0.1 n1.test n2.test\n' >>"$WORK/hosts"
launch_node 1 --advertise "$(name_of 1)"
check "doctor names the IPv6 address that it cannot reach" \
	poll fails_with "is unreachable: .* at 2001:db8::2" ctl_on 1 doctor
check "doctor names the IPv4 address that refuses" grep "Connection refused at 127.0.0.1" "$WORK/captured"
launch_node 2 --advertise "$(name_of 2)"
check "members connect through the one address that works" all_connected 1 2
check ".members names no address of a connected member" poll not limit grep 2001:db8 "$WORK/m1/.members"
check "both stop" stop_cluster

# ---- Addresses that resolve to loopback or to a wildcard ------------------

launch_node 3 --bootstrap --insecure --listen "myhost:$((BASE_PORT + 3))"
check "a node starts at a name for loopback" node_serves 3
check "it warns" grep -q " address-unreachable .*loopback" "$WORK/n3.log"
check "it stops" stop_node_of 3
select_node 4
check "a new node does not advertise 0:PORT" \
	refuses 2 wildcard --bootstrap --insecure --listen "0:$((BASE_PORT + 4))"
launch_node 4 --bootstrap --insecure --listen "0:$((BASE_PORT + 4))" \
	--advertise "$(address_of 4)"
check "it may listen there" node_serves 4
check "it does not warn" not grep -q " address-unreachable " "$WORK/n4.log"
check "it stops" stop_node_of 4

finish
