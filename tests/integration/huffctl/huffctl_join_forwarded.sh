#!/bin/sh
#
# Tests huffctl init and join with --advertise, on nodes behind forwarded ports.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/setup_lib.sh"
. "$(dirname "$0")/../lib/encryption_lib.sh"

need_fuse

is_voter() {
	poll holds "$(mount_of 1)/.join/$1/role" voter
}

must "two ports are forwarded" start_relays 1 2
for bad in "" 0.0.0.0 8740 "a b" "a,b" "#a" "a:99999"; do
	check "init refuses to advertise '$bad'" leaves_nothing 1 2 "advertise: '$bad' is not an address" \
		set_up init 1 --advertise "$bad"
done
must "init creates a cluster behind a forwarded port" init_node 1 --advertise "$(relay_of 1)"
check "the first member has its advertised address" is_voter "$(relay_of 1)"
check "init's invitation has the advertised address" is "$(cat "$WORK/line")" invite_at 1
check "join refuses to advertise the inviting node's address" leaves_nothing 2 2 "own address" \
	join_node 2 --advertise "$(relay_of 1)"
check "join fails if the advertised port is not forwarded" leaves_nothing 2 1 "$(relay_of 3)" \
	join_node 2 --advertise "$(relay_of 3)"
cp "$WORK/captured" "$WORK/refusal"
check "the refusal of an unreachable address names --advertise" \
	grep "behind NAT, .* --advertise" "$WORK/refusal"

must "a node joins behind a forwarded port" join_node 2 --advertise "$(relay_of 2)"
check "the second member has its advertised address" is_voter "$(relay_of 2)"
check "a repeated join accepts the same address" join_node 2 --advertise "$(relay_of 2)"
check "a repeated join refuses another address" exits_with 2 "other settings" \
	join_node 2 --advertise "$(relay_of 3)"
must "the second node stops" stop_daemon "$WORK/n2/node.data"
check "the configuration keeps the advertised address" \
	exits_with 0 "address is $(relay_of 2)" join_node 2

PORT=$((BASE_PORT + 3))
must "a node that advertises a host may listen on a wildcard" \
	join_node 3 --listen "0.0.0.0:$PORT" --advertise 127.0.0.3
check "the advertised port defaults to that of --listen" is_voter "127.0.0.3:$PORT"
for i in 3 2; do
	check "node $i leaves under its advertised address" poll leaves "$i"
done
must "the first node stops" stop_daemon "$WORK/n1/node.data"

finish
