#!/bin/sh
#
# Runs a node in lease mode beside two in the default mode, on released data.
# The simulator tests the protocol's rules.
#
# Usage: leases.sh [timed]
#   timed  also check how long a dead holder delays writes

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/metrics_lib.sh"
. "$(dirname "$0")/../lib/release_lib.sh"
. "$(dirname "$0")/../lib/docs_lib.sh"

need_fuse
[ "$(id -u)" = 0 ] || skip_all "only root can read all files of the fixture"
select_release 0.2.0
TIMED=${1:-}
KEY=$WORK/m3/leased

leases() {
	limit python3 "$(dirname "$0")/leases.py" "$@"
}

# put I VALUE: writes the key through node I.
put() {
	in_shell sh 'printf %s "$2" >"$1/leased"' "$WORK/m$1" "$2"
}

# Writes at each node in turn, and reads each value at all nodes.
reads_are_current() {
	in_shell bash 'for n in {1..60}; do
		echo "$n" >"$1/m$((n % 3 + 1))/leased" || exit
		for i in 3 1 2; do
			read -r value <"$1/m$i/leased" && [ "$value" = "$n" ] || exit
		done
	done' "$WORK"
}

# The node's own writes and their path lookups need no ReadIndex.
writes_use_lease() {
	before=$(metric 3 server_lease_reads_total) &&
		in_shell bash 'for n in {1..50}; do echo "$n" >"$1"; done' "$KEY" &&
		metric_is 3 server_lease_reads_total ">= $before + 100"
}

# Opening .status is a read, so this asks the HTTP server.
becomes_idle() {
	limit cat "$KEY" && before=$(status_field 1 commit) &&
		poll metric_is 3 server_has_read_lease "== 0" &&
		is "$before" status_field 1 commit
}

# outlives_holder STOP|KILL: sends n3 that signal, and writes twice at n1.
outlives_holder() {
	put 1 none &&
		leases holder "$KEY" "$WORK/m1/leased" "$(pid_of 3)" "$1" \
			>"$WORK/delays"
}

# A lease has at least 225 ms left at the leader while it is in use.
check_delays() {
	[ -n "$TIMED" ] || return 0
	echo "# milliseconds: $(paste -s "$WORK/delays")"
	check "the first waits for the lease, and the second does not" awk '
		NR == 1 && ($1 < 100 || $1 > 400) || NR == 2 && $1 > 100 {
			exit 1
		}' "$WORK/delays"
}

has_mark() {
	limit "$HUFFCTL" dump --data-dir "$WORK/d1" >"$WORK/dump" || return 2
	grep -x "meta $(printf leases | od -An -tx1 | tr -d ' ') 01" "$WORK/dump"
}

check "an unknown mode is refused" exits_with 2 "is not quorum or lease" \
	"$HUFFLERAFT" --read-mode stale "$WORK"
must "released data opens" start_released_node
must "n2 joins" join_node 2
must "n3 joins in lease mode" join_node 3 --read-mode lease
check "all are connected" all_connected 1 2 3
[ "$FAILED" = 0 ] || finish

check "the key is written" put 1 first
check "the status shows the mode" is lease status_field 3 read-mode
check "n3 reads while the others are stopped" \
	poll leases alone "$KEY" "$(pid_of 1)" "$(pid_of 2)"
check "the cluster has the mark" poll is yes status_field 2 leases-used
select_node 3
check "the documented commands show the lease" \
	run_documented "Choose a read mode" 2
check "reads are current" reads_are_current
check "own writes stay on the lease" poll writes_use_lease
check "locks do not use the lease" \
	poll is "read lease; getlk quorum; locked quorum; " \
	leases locked "$KEY" "http://$(http_address_of 3)/metrics"
for i in 1 2; do
	check "n$i uses no lease" metric_is "$i" server_lease_reads_total "== 0"
done
check "an idle node holds no lease" poll becomes_idle

check "writes outlive a stopped holder" outlives_holder STOP
check_delays
kill -CONT "$(pid_of 3)"
check "it resumes with the new value" holds "$KEY" STOP
check "writes outlive a killed holder" outlives_holder KILL
check_delays
NODE_PID=$(pid_of 3)
check "it has ended" ends_with 137
launch_node 3 --read-mode lease
check "it restarts" node_serves 3
check "with the new value" holds "$KEY" KILL

check "it becomes the leader" \
	poll limit "$HUFFCTL" leader n3 --mount "$WORK/m1"
check "the leader reads while the others are stopped" \
	poll leases alone "$KEY" "$(pid_of 1)" "$(pid_of 2)"
check "reads are still current" reads_are_current
check "all stop" stop_cluster

check "the records are consistent" limit "$HUFFCTL" check --data-dir "$WORK/d1"
check "they include the mark" has_mark
check "a node is recovered" limit "$HUFFCTL" recover --data-dir "$WORK/d1" --yes
check "that clears the mark" not has_mark

finish
