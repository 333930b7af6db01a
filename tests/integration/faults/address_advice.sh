#!/bin/sh
#
# Follows each piece of advice that .health gives about a missing address.
#
# Usage: address_advice.sh listen|advertise      the key that has the address

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/net_lib.sh"
. "$(dirname "$0")/../lib/copied_data_lib.sh"

need_fuse
need_net 3
KEY=$1
NODE_OPTIONS="--insecure --request-timeout 1s --election-timeout 500ms"
echo "10.77.0.2 two" >"$WORK/hosts"
use_hosts "$WORK/hosts"

# configure I HOST
configure() {
	printf '%s\n' "$KEY = $2" "data-dir = $WORK/d$1" "mountpoint = $WORK/m$1" \
		"insecure = true" >"$WORK/$1.conf"
	[ "$KEY" = listen ] || echo "listen = 0.0.0.0" >>"$WORK/$1.conf"
}

boot() {
	select_node "$1"
	track_mount "$MNT"
	# shellcheck disable=SC2086 # Lists of words.
	$NODE_PREFIX "$HUFFLERAFT" -f --keep-mount --config "$WORK/$1.conf" --name n2 \
		--join "$(address_of 1)" $NODE_OPTIONS >>"$NODE_LOG" 2>&1 &
	echo "$!" >"$WORK/n$1.pid"
	track_pid "$!"
	poll_while_running "$1" test -e "$MNT/.status"
}

# ctl_in I ARGUMENT...: runs huffctl on machine I.
ctl_in() {
	machine=$(prefix_of "$1")
	shift
	# shellcheck disable=SC2086 # A list of words.
	limit $machine "$HUFFCTL" "$@"
}

advises() {
	health_is "$1" "address-missing: .*$2"
}

# start_copy: starts the saved copy of machine 2 as machine 3.
start_copy() {
	copy_data saved d3 && configure 3 two && boot 3
}

must "node 1 starts" start_cluster 1
configure 2 two
must "node 2 starts" boot 2
must "node 2 votes" all_connected 1 2
must "node 2 writes" poll write_values 2 key
[ "$KEY" = listen ] || must "node 2 records its name" poll test -e "$WORK/d2/address.local"
must "node 2 stops" stop_node_of 2
must "its machine is copied" copy_data d2 saved

# ---- A name server that is late ------------------------------------------------

if [ "$KEY" = listen ]; then
	echo "10.77.0.9 two" >"$WORK/hosts"
	must "node 2 starts while its name has an old address" boot 2
	echo "10.77.0.2 two" >"$WORK/hosts"
	check ".health advises only a reload for a late name" advises 2 "is a name.* only reload"
	must "node 2 reloads" ctl_in 2 reload "$(pid_of 2)"
	check "a reload alone takes the name's new address" poll holds "$WORK/m2/.health" ok
else
	must "node 2 starts again" boot 2
fi

# ---- A copy beside its cluster ---------------------------------------------------

must "a copy starts" start_copy
check ".health advises leave only if the cluster exists elsewhere" \
	advises 3 "still exists elsewhere, run huffctl leave --force"
check "a copy leaves" ctl_in 3 leave --force --yes --config "$WORK/3.conf"
must "the copy has stopped" poll has_ended "$(pid_of 3)"
rm "$WORK/n3.pid"
check "the original stays a member after its copy has left" all_connected 1 2

# ---- The last copy -----------------------------------------------------------------

must "the cluster is lost" stop_cluster
must "its last copy starts on another network" start_copy
check ".health advises the last copy to recover" advises 3 "last copy.*Loss of the quorum"
check "doctor advises the last copy to recover" \
	fails_with "last copy.*Loss of the quorum" ctl_in 3 doctor --config "$WORK/3.conf"
configure 3 10.77.0.3
check "the last copy reloads with its new address" ctl_in 3 reload "$(pid_of 3)"
must "the last copy stops" stop_node_of 3
check "the last copy is recovered" ctl_in 3 recover --yes --data-dir "$WORK/d3"
must "the recovered copy starts" boot 3
check "the recovered copy has the files" poll holds "$WORK/m3/key" v20
check "the recovered copy writes" poll write_values 3 other
check "the recovered copy is healthy" poll holds "$WORK/m3/.health" ok

check "the node stops" stop_cluster
check_net_gone
finish
