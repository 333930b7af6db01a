#!/bin/sh
#
# Checks that a node serves soon after its link returns, although TCP has backed
# off, and that a link is not replaced for being slow. The nodes use TLS and the
# default timeouts. Node 3 uses leases, and node 4 is a learner.
#
# Usage: link_returns.sh [SCENARIO...]
#
# The scenarios are cuts, one_way, pause and slow_link; the default is all.

TEST_TIMEOUT=${TEST_TIMEOUT:-300}
. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/net_lib.sh"

need_fuse
need_net 4
NODE_OPTIONS="--cluster-token-file $WORK/token"
RESUME_MS_MAX=750

start() {
	(umask 077 && echo 0123456789abcdef0123456789abcdef >"$WORK/token") &&
		start_cluster 2 && join_node 3 --read-mode lease &&
		all_connected 1 2 3 &&
		launch_node 4 --learner --join "$(address_of 1)" && node_serves 4
}

# drop SECONDS MATCH...: the bridge drops these packets for so long.
drop() {
	seconds=$1
	shift
	in_net 0 nft "add table bridge cut
		add chain bridge cut link { type filter hook forward priority 0; }
		$(printf 'add rule bridge cut link %s drop\n' "$@")" &&
		sleep "$seconds" && in_net 0 nft flush ruleset
}

# resumes I SECONDS MATCH...: expects a prompt read at node I after the drop.
resumes() {
	mount=$WORK/m$1
	shift
	all_connected 1 2 3 && drop "$@" &&
		within "$RESUME_MS_MAX" limit ls "$mount"
}

cuts() {
	holders=
	for i in $NET_NODES; do
		"$HUFFCTL" lock "$WORK/m$i/lock$i" -- sh -c \
			': >"$1"; while [ -e "$1" ]; do sleep 0.2; done' sh \
			"$WORK/runs$i" 2>>"$WORK/locks" &
		track_pid $!
		holders="$holders $!"
	done
	for i in $NET_NODES; do
		poll test -e "$WORK/runs$i" || exit 1
	done
	for length in 3.5 4; do
		for node in 4 3 2 1; do
			role=$(status_field "$node" state)
			check "node $node serves soon after a cut of $length s" \
				resumes "$node" "$length" \
				"ip saddr 10.77.0.$node" "ip daddr 10.77.0.$node"
			echo "# $role: ${took:-} ms"
		done
	done
	rm "$WORK"/runs?
	for pid in $holders; do
		check "a command under huffctl lock outlasts the cuts" wait "$pid"
		untrack_pid "$pid"
	done
}

# Only one side notices: the other still gets data, and acknowledges it.
one_way() {
	for end in saddr daddr; do
		check "a node serves soon after losing the data with its $end" \
			resumes 4 3.6 "ip $end 10.77.0.4 tcp flags & (psh | syn) != 0"
		echo "# ${took:-} ms"
	done
}

connections() {
	cat "$WORK"/n?.log | grep -cE ' peer-(connected|lost) '
}

# keeps_connections COMMAND...
keeps_connections() {
	sleep 2 # The previous scenario's last links return.
	connections_before=$(connections)
	"$@" && is "$connections_before" connections
}

pause_the_learner() {
	freeze "$(pid_of 4)" && sleep 3.2 && kill -CONT "$(pid_of 4)" &&
		node_serves 4 && sleep 1
}

pause() {
	check "a paused node keeps its connections" \
		keeps_connections pause_the_learner
}

fill_the_link() {
	in_shell sh 'for i in 1 2 3 4; do
		head -c 1000000 /dev/urandom >"$1/large$i" || exit 1
	done' "$WORK/m1" && sleep 15 &&
		in_net 0 tc -s qdisc show dev "${PREFIX}p4" | grep 'dropped [1-9]'
}

slow_link() {
	in_net 0 tc qdisc add dev "${PREFIX}p4" root \
		tbf rate 2mbit burst 4k latency 1s || exit 1
	check "a link of 2 Mbit/s with a full queue keeps its connections" \
		keeps_connections fill_the_link
	in_net 0 tc qdisc delete dev "${PREFIX}p4" root
}

# Unlike BBR, Reno sends until a queue overflows.
for i in $NET_NODES; do
	in_net "$i" sh -c 'echo reno >/proc/sys/net/ipv4/tcp_congestion_control'
done
must "four nodes start" start
[ "$FAILED" = 0 ] || finish
[ "$#" -gt 0 ] || set -- cuts one_way pause slow_link
for scenario in "$@"; do
	"$scenario"
done
check "no node is taken for a clone" not grep duplicate-id "$WORK"/n?.log
check "all stop" stop_cluster
check_net_gone
finish
