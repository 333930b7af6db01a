#!/bin/sh
#
# Lets an ordinary user put one key on three nodes at once. The key must keep its expiry,
# and no put may fail, not even at a distant node.
#
# Usage: put_races.sh ROUNDS [OPTION...]     for the nodes

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/encryption_lib.sh"
. "$(dirname "$0")/../lib/background_lib.sh"

need_fuse
[ "$(id -u)" = 0 ] || skip_all "needs root"
ROUNDS=$1
shift
chmod 755 "$WORK"
cp "$HUFFCTL" "$WORK"
PATH=$WORK:$PATH

# put_on I ARGUMENT...
put_on() {
	key=$WORK/m$1/own/key
	shift
	as_nobody huffctl put "$key" "$@"
}

has_expiry() {
	is 3600s limit getfattr --absolute-names --only-values -n user.huffleraft.ttl "$WORK/m1/own/key" &&
		is 1 limit getfattr --absolute-names --only-values -n user.huffleraft.ephemeral "$WORK/m1/own/key"
}

# put_in_loops TIMES I...: starts a loop of puts for each of these nodes.
put_in_loops() {
	times=$1
	shift
	: >"$WORK/failures"
	(
		for node; do
			for value in $(seq "$times"); do
				put_on "$node" "$value" || echo "status $? on node $node" >>"$WORK/failures"
			done &
		done
		wait
	)
	is "" cat "$WORK/failures"
}

put_at_once() {
	put_in_loops "$@" && has_expiry
}

play_rounds() {
	for round in $(seq "$ROUNDS"); do
		put_at_once 1 1 2 3 >"$WORK/round" 2>&1 || ! { echo "round $round" && cat "$WORK/round"; } || return 1
	done
}

start_with_key() {
	start_relayed 3 "$@" && limit install -d -o 65534 -g 65534 "$WORK/m1/own" &&
		put_on 1 first --ttl 1h --ephemeral
}

must "the relays start" start_relays 1 2 3
must "three nodes have a key that expires" start_with_key "$@"
check "puts on three nodes keep the expiry in $ROUNDS rounds" play_rounds
check "eight loops of puts all succeed, and keep the expiry" put_at_once 20 1 1 1 2 2 2 3 3
for node in 1 2 3; do
	must "node $node has no .stale" mount -t tmpfs none "$WORK/m$node/.stale"
	track_mount "$WORK/m$node/.stale"
done
check "without .stale, eight loops of puts all succeed, and keep the expiry" put_at_once 20 1 1 1 2 2 2 3 3
must ".stale is back" umount "$WORK/m1/.stale" "$WORK/m2/.stale" "$WORK/m3/.stale"
must "the nodes stop" stop_cluster

# The relays read this file only when they start, so the second cluster has other ports.
BASE_PORT=$(($(free_port 10) - 1))
echo "$(relay_of 3) 0.02" >"$WORK/distant"
must "the relays start again" start_relays 1 2 3
must "a cluster with a distant node has the key" start_with_key "$@"
background replacer setpriv --reuid 65534 --regid 65534 --clear-groups \
	sh -c 'until [ -e "$1" ]; do huffctl put "$0" busy || exit; echo replaced; sleep 0.02; done' \
	"$WORK/m1/own/key" "$WORK/stop"
must "node 1 keeps replacing the key" prints replacer replaced
check "puts at a distant node succeed beside constant replacements" put_in_loops 10 3
# getxattr(2) could otherwise reach a file that has just lost its name, and so its expiry.
: >"$WORK/stop"
check "the replacements have not failed" exits replacer 0
check "the puts of both nodes have kept the expiry" has_expiry
check "the nodes stop" stop_cluster

finish
