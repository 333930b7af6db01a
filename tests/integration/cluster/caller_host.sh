#!/bin/sh
#
# Checks that the daemon's log says where a call came from, whatever address the caller claims.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse
umask 077
echo "the token of this cluster" >"$WORK/token"
echo "the token of another cluster" >"$WORK/other"
PORT=$((BASE_PORT + 1))
CLAIMED=127.0.0.9:$((BASE_PORT + 2))

# call_from HOST: sends node 1 a malformed frame.
call_from() {
	limit python3 -c 'import socket, sys
with socket.create_connection((sys.argv[1], sys.argv[2]), source_address=(sys.argv[1], 0)) as s:
    s.sendall(b"\xff" * 64)
    s.recv(1)' "$1" "$PORT" 2>/dev/null
	poll has_logged "connection-refused .* address=unknown host=$1 " 1
}

# start_first HOST
start_first() {
	launch_node 1 --bootstrap --cluster-token-file "$WORK/token" --listen "$1:$PORT" --advertise "$(address_of 1)" &&
		node_becomes 1 leader
}

# The kernel gives its calls the source 127.0.0.1.
launch_second() {
	launch_node 2 --cluster-token-file "$1" --listen "0.0.0.0:${CLAIMED#*:}" --advertise "$CLAIMED" --join "$(address_of 1)"
}

must "a node starts" start_first 0.0.0.0
check "the log has the host of a caller that claims no address" call_from 127.0.0.7
launch_second "$WORK/other"
check "the log has the claim and the host of a refused node" \
	poll has_logged "connection-refused .* address=$CLAIMED host=127.0.0.1 " 1
must "the refused node stops" stop_node_of 2
launch_second "$WORK/token"
must "a second node joins" node_serves 2
check "the log has the host that a node has dialled" \
	poll has_logged "peer-connected .* host=127.0.0.9 dialled=1" 1
check "the log has the host of an accepted node" \
	poll has_logged "peer-connected .* host=127.0.0.1 dialled=0" 2
must "the nodes stop" stop_cluster

if python3 -c 'import socket; socket.socket(socket.AF_INET6).bind(("::1", 0))' 2>/dev/null; then
	rm -r "$WORK/d1"
	must "a node starts on IPv6 and IPv4" start_first '[::]'
	check "the log has the host of an IPv6 caller" call_from ::1
	check "the log has an IPv4 caller of an IPv6 socket in the usual form" call_from 127.0.0.8
	must "the node stops" stop_node_of 1
else
	skip "the log has the host of an IPv6 caller" "no IPv6 on loopback"
fi

finish
