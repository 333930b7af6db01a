#!/bin/sh
#
# Floods the ports of nodes that have only the required number of descriptors.
# The log must grow, members must connect, and the probes must answer.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/metrics_lib.sh"

need_fuse
(umask 077 && echo "a secret of this cluster" >"$WORK/token")
NODE_OPTIONS="$NODE_OPTIONS --cluster-token-file $WORK/token"
HTTP_PORT=$(http_address_of 1 | cut -d: -f2)
FLOODS=

# flood PORT COUNT HEX: starts flood.py.
flood() {
	python3 "$(dirname "$0")/flood.py" "$@" >"$WORK/flood$1.$3" 2>&1 &
	track_pid "$!"
	FLOODS="$FLOODS $!"
	poll grep -q flooding "$WORK/flood$1.$3"
}

# Fails if a flood has ended by itself.
end_floods() {
	for pid in $FLOODS; do
		kill "$pid" && untrack_pid "$pid" || return 1
	done
	FLOODS=
}

prefix_of() {
	echo "prlimit --nofile=1024" \
		"env HUFFLERAFT_METRICS_LISTEN=$(http_address_of "$1")"
}

fills_segments() {
	limit dd if=/dev/zero of="$WORK/m1/large" bs=1M count=40 status=none
}

# holds_few_descriptors: samples node 1 for a few seconds.
holds_few_descriptors() {
	for _ in $(seq 30); do
		n=$(find "/proc/$(pid_of 1)/fd" -mindepth 1 2>/dev/null | wc -l)
		[ "$n" -lt 300 ] || {
			echo "$n descriptors"
			return 1
		}
		sleep 0.1
	done
}

# Sends rubbish, and leaves without waiting for the refusal.
send_rubbish() {
	python3 -c 'import socket, sys
while True:
    with socket.create_connection(("127.0.0.1", int(sys.argv[1]))) as s:
        s.send(b"x" * 16)' "$((BASE_PORT + 1))" &
	track_pid "$!"
	FLOODS="$FLOODS $!"
}

# Expects the server to close an idle connection, and one that keeps sending.
ends_slow_requests() {
	limit python3 -c 'import select, socket, sys
idle, slow = (socket.create_connection(("127.0.0.1", int(sys.argv[1])), 5)
              for _ in range(2))
slow.send(b"GET /livez HTTP/1.0\r\nA: ")
for _ in range(20):
    if select.select([slow], [], [], 1)[0]:
        sys.exit(idle.recv(1) != b"")
    slow.send(b"a")
sys.exit("the request is still open")' "$HTTP_PORT"
}

probes_pass() {
	for _ in $(seq 20); do
		within 3000 answers 1 /livez "ok 200" || return 1
	done
	metric_is 1 server_healthy "== 1"
}

must "two nodes start" start_cluster 2

send_rubbish
check "refused connections take few descriptors" holds_few_descriptors
check "the log gets new segments meanwhile" fills_segments
check "that flood ends" end_floods

check "idle connections flood the leader" flood $((BASE_PORT + 1)) 300 ""
check "the follower stops" stop_node_of 2
check "its port is flooded" flood $((BASE_PORT + 2)) 300 ""
launch_node 2
check "it connects again" all_connected 1 2
launch_node 3 --join "$(address_of 1)"
check "a third node joins" all_connected 1 2 3
check "the log gets new segments" fills_segments
check "those floods end" end_floods

check "a slow HTTP request has a deadline" ends_slow_requests
GET=47455420
for count in 16 64 1000; do
	check "$count slow HTTP clients connect" flood "$HTTP_PORT" "$count" "$GET"
	check "the probes pass" probes_pass
	check "the clients take few descriptors" holds_few_descriptors
	check "they end" end_floods
done

check "all stop" stop_cluster
finish
