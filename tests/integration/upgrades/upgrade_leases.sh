#!/bin/sh
#
# Upgrades a released cluster one node at a time to nodes in lease mode, while
# clients run on all mounts. The clients' whole history must be linearizable.
#
# Usage: upgrade_leases.sh RELEASE
#
# The release is built below $RELEASES.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/release_lib.sh"
. "$(dirname "$0")/../lib/rolling_lib.sh"

need_fuse
select_release "${1:?a release}"
HISTORY=$WORK/history
STEP_CALLS=150 # The clients' successful calls in each state of the cluster.

start_clients() {
	limit mkdir "$WORK/m1/clients" || return 1
	timeout -k 1 "$TEST_TIMEOUT" python3 "$(dirname "$0")/../lib/clients.py" \
		--bound $((CALL_LIMIT * 1000)) --gap $((CALL_LIMIT * 1000)) \
		--limit "$TEST_TIMEOUT" "$HISTORY" "$WORK/m1/clients" \
		"$WORK/m2/clients" "$WORK/m3/clients" >"$WORK/clients" 2>&1 &
	CLIENTS=$!
	track_pid "$CLIENTS"
}

stop_clients() {
	: >"$HISTORY.stop"
	wait "$CLIENTS"
	rv=$?
	untrack_pid "$CLIENTS"
	cat "$WORK/clients"
	return "$rv"
}

successes() {
	cat "$HISTORY.d"/* 2>/dev/null | grep -c ' ok '
}

has_successes() {
	[ "$(successes)" -ge "$1" ]
}

clients_make_progress() {
	poll has_successes $(($(successes) + STEP_CALLS))
}

# lease_reads I: prints how many of node I's reads a lease has made local.
lease_reads() {
	limit sed -n 's/^huffleraft_server_lease_reads_total //p' "$WORK/m$1/.metrics"
}

has_more_lease_reads() {
	[ "$(lease_reads "$1")" -gt "$2" ]
}

uses_leases() {
	poll has_more_lease_reads "$1" "$(lease_reads "$1")"
}

lead() {
	check "n$1 leads" poll transfer_leadership_to "$1"
	check "the clients make progress" clients_make_progress
}

must "the release is built" build_release
HUFFLERAFT=$OLD
must "three nodes of the release" start_cluster 3
must "clients start on all of them" start_clients
[ "$FAILED" = 0 ] || finish

HUFFLERAFT=$NEW
NODE_OPTIONS="$NODE_OPTIONS --read-mode lease"
for upgraded in 1 2 3; do
	check "n$upgraded is upgraded" restart "$upgraded"
	check "all are connected again" all_connected 1 2 3
	lead 1
	lead 3 # It is the last to be upgraded.
done

check "the upgrade is finished" finish_upgrade 2
for i in 1 2 3; do
	check "n$i uses leases" uses_leases "$i"
done
lead 1
check "the leader is killed" kill_node_of 1
check "the clients make progress" clients_make_progress
launch_node 1
check "it returns" all_connected 1 2 3
check "the returned node uses leases again" uses_leases 1

check "no client has hung or met an unexpected error" stop_clients
echo "# $(head -n 1 "$OUTPUT")"
is_linearizable() {
	python3 "$(dirname "$0")/../lib/kept_appends.py" <"$HISTORY" >"$HISTORY.filtered" &&
		timeout -k 1 600 "$TOOLS/history" "$HISTORY.filtered"
}
check "the history is linearizable" is_linearizable
echo "# $(tail -n 1 "$OUTPUT")"
check "all stop" stop_cluster

finish
