#!/bin/sh
#
# Watches all three nodes while their clients transfer amounts between files
# through .txn, and while leaders are killed and nodes are cut off. Checks that:
#
# - the watchers report the same line for each revision, and skip none without
#   a gap line;
# - every acknowledged change has its event;
# - the files keep their sum, in each consistent read and at the end;
# - an acknowledged transaction is applied once, and a canceled one never.
#
# Usage: transfers.sh [ROUNDS [SEED]]
#
# The first round kills the leader, the second cuts it off, and the third makes
# a node install a snapshot. Later rounds are random. A single round needs no
# network namespaces and depends on no timeout.

ROUNDS=${1:-12}
TEST_TIMEOUT=${TEST_TIMEOUT:-$((ROUNDS * 20 + 300))}
. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/random_lib.sh"

need_fuse
if [ "$ROUNDS" -gt 1 ]; then
	. "$(dirname "$0")/../lib/net_lib.sh"
	need_net 3
	NODE_OPTIONS="--request-timeout 3s --insecure"
fi
seed_random "${2:-}"
RECORDS=$WORK/records
SNAPSHOT_MIB=160 # More than the leader's log retains for an absent follower.

# ---- Clients and watchers -----------------------------------------------

start_clients() {
	mkdir "$RECORDS" && : >"$RECORDS/journal" || return 1
	timeout -k 1 "$TEST_TIMEOUT" python3 "$(dirname "$0")/transfers.py" "$SEED" \
		"$RECORDS" "$WORK/m1" "$WORK/m2" "$WORK/m3" >"$WORK/clients" 2>&1 &
	CLIENTS=$!
	track_pid "$CLIENTS"
}

# Their last step reads every file, which takes longer with each round.
stop_clients() {
	: >"$RECORDS/stop"
	WAIT_LIMIT=$((WAIT_LIMIT + ROUNDS * 10))
	poll has_ended "$CLIENTS" && untrack_pid "$CLIENTS" && wait "$CLIENTS"
	rv=$?
	cat "$WORK/clients"
	return "$rv"
}

# operations I KIND RESULT: counts such operations of node I's client.
operations() {
	grep -c "\"node\": $1, \"kind\": \"$2\", \"result\": \"$3\"" "$RECORDS/journal"
}

# exceeds NUMBER COMMAND...: succeeds if the command prints a higher number.
exceeds() {
	number=$1
	shift
	[ "$("$@")" -gt "$number" ]
}

# grows COMMAND...: waits until the number that the command prints has grown.
grows() {
	poll exceeds "$("$@")" "$@"
}

position_of_watcher() {
	tail -n 1 "$RECORDS/watch.$1" | sed 's/ .*//'
}

# notices I TEXT: counts such lines of node I's watcher.
notices() {
	grep -c "^[0-9]* $2\$" "$RECORDS/watch.$1"
}

# Waits for a transfer on each node, and until each watcher has passed it.
all_make_progress() {
	for i in 1 2 3; do
		node_serves "$i" && grows operations "$i" transfer ok || return 1
	done
	revision=$(poll limit cat "$WORK/m1/.revision") || return 1
	for i in 1 2 3; do
		poll exceeds "$revision" position_of_watcher "$i" || return 1
	done
}

all_have_tried_everything() {
	for i in 1 2 3; do
		for kind in audit put write; do
			poll exceeds 0 operations "$i" "$kind" ok || return 1
		done
		grows operations "$i" transfer canceled || return 1
	done
}

# ---- Faults -------------------------------------------------------------

# Sets $leader, and $follower to one of the other nodes.
find_roles() {
	leader=$(poll leader_number 1 2 3) || return 1
	random 2
	follower=$(((leader + random) % 3 + 1))
}

kill_leader() {
	echo "kill -9 of the leader n$leader"
	kill_node_of "$leader" && grows operations "$follower" transfer ok &&
		launch_node "$leader"
}

# while_alone I COMMAND...: cuts node I off while the command runs. Its watcher
# must report the loss of the quorum and its return.
while_alone() {
	victim=$1
	shift
	offline=$(notices "$victim" "offline no-quorum")
	alone "$victim" &&
		poll exceeds "$offline" notices "$victim" "offline no-quorum" &&
		grows operations $((victim % 3 + 1)) transfer ok && "$@" || return 1
	online=$(notices "$victim" "online quorum")
	heal && poll exceeds "$online" notices "$victim" "online quorum"
}

# cut_off I
cut_off() {
	echo "n$1 is cut off; n$leader was the leader"
	random 40
	while_alone "$1" pause "$random"
}

write_filler() {
	limit dd if=/dev/urandom of="$WORK/m$leader/filler" bs=1M \
		count="$SNAPSHOT_MIB" status=none
}

force_snapshot() {
	echo "n$follower is cut off until it needs a snapshot"
	while_alone "$follower" poll write_filler &&
		poll exceeds 0 notices "$follower" "gap snapshot"
}

# The follower's requests are applied, but it must send them again.
drop_replies() {
	echo "packets from the leader n$leader to n$follower are dropped"
	random 40
	cut "$leader" "$follower" && pause $((random + 5)) && heal
}

# inject_fault ROUND
inject_fault() {
	find_roles || return 1
	random 6
	[ "$1" -gt 3 ] || random=first$1
	case $random in
	first1 | 0 | 1 | 2) kill_leader ;;
	first2 | 3) cut_off "$leader" ;;
	first3) force_snapshot ;;
	4) cut_off "$follower" ;;
	5) drop_replies ;;
	esac
}

# ---- Verification -------------------------------------------------------

verify() {
	limit python3 -B "$(dirname "$0")/check_transfers.py" "$1"
}

# detects MESSAGE FILE SCRIPT: edits a copy of the records with sed(1).
detects() {
	rm -rf "$WORK/edited" && cp -r "$RECORDS" "$WORK/edited" &&
		sed -i -E "$3" "$WORK/edited/$2" &&
		fails_with "$1" verify "$WORK/edited"
}

check_checker() {
	check "the checker detects a dropped line" \
		detects "is followed by" watch.2 '0,/ modify /{//d}'
	check "a different line" \
		detects "watchers differ" watch.2 's/ modify / attrib /'
	check "a wrong sum in a read" \
		detects "sum is wrong on node" journal '/audit/s/(account0": -?)/\19/'
	check "a wrong sum at the end" \
		detects "sum is wrong at the end" final 's/(account0": ."value": "-?)/\19/g'
	check "a lost transfer" detects "^lost" journal '0,/"canceled"/s//"ok"/'
	check "a canceled transfer that was applied" detects "but was applied" \
		journal '0,/"transfer", "result": "ok"/s//"transfer", "result": "canceled"/'
	check "the checker detects a run without transfers" \
		detects "no transfer has succeeded" journal '/transfer/d'
}

echo "# seed $SEED: transfers.sh $ROUNDS $SEED"
must "three nodes start" start_cluster 3
must "clients and watchers start" start_clients
check "they make progress" all_make_progress
for round in $(seq "$ROUNDS"); do
	[ "$FAILED" = 0 ] || break
	check "fault $round" inject_fault "$round"
	echo "# $(head -n 1 "$OUTPUT")"
	check "all make progress again" all_make_progress
done
check "each client has run every kind of operation" all_have_tried_everything
check "no call has hung or met an unexpected error" stop_clients
echo "# $(tail -n 1 "$OUTPUT")"
check "the events, the sums and the results are right" verify "$RECORDS"
echo "# $(tail -n 1 "$OUTPUT")"
[ "$FAILED" != 0 ] || check_checker
check "all stop" stop_cluster
for i in 1 2 3; do
	check "the records of n$i are consistent" \
		limit "$HUFFCTL" check --data-dir "$WORK/d$i"
done
[ "$ROUNDS" = 1 ] || check_net_gone

finish
