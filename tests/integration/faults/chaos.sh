#!/bin/sh
#
# Runs clients on all mounts of a cluster while nodes are killed, paused and
# partitioned at random. Then checks that:
#
# - the clients' history is linearizable (tests/tools/linearizability);
# - no call hangs, and a majority keeps making progress;
# - no acknowledged write is lost or duplicated;
# - all nodes end with the same records, and none ever reports a difference.
#
# Usage: chaos.sh [ROW [ROUNDS [VOTERS[+LEARNERS] [SEED [MODE]]]]]
#   ROW        the kind of fault: crash, pause, network, stop or all (default);
#              or bursts: a crash, a pause and a partition in turn, with load on
#              one node at a time, so that followers use the pair commit;
#              or partitions: each of the five kinds of partition in turn
#   SEED       empty for a random one
#   MODE       quorum (default), lease, or mixed: the voters start with quorum,
#              and nodes that join or restart later use lease
#
# Environment:
#   PAUSE_MAX  the longest pause, in tenths of a second (default: 40)
#   GAP        the milliseconds that a majority may go without a success
#   KEEP       a directory for the history, journal and logs of a failed run

ROW=${1:-all}
ROUNDS=${2:-10}
SIZE=${3:-3}
MODE=${5:-quorum}
VOTERS=${SIZE%+*}
# shellcheck disable=SC2004 # SIZE is a sum.
NODES=$(($SIZE))
PAUSE_MAX=${PAUSE_MAX:-40}
TEST_TIMEOUT=${TEST_TIMEOUT:-$((ROUNDS * (10 + PAUSE_MAX / 10) + 300))}
. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/net_lib.sh"
. "$(dirname "$0")/../lib/random_lib.sh"

need_fuse
need_net "$NODES"
NODE_OPTIONS="--request-timeout 3s --insecure"
seed_random "${4:-}"
JOURNAL=$WORK/journal
HISTORY=$WORK/history
CALL_LIMIT=$((120 * TIME_FACTOR)) # For one verification.
GAP=${GAP:-$((6000 * TIME_FACTOR))}
# The longest allowed call in milliseconds: the request timeout, a second, and a
# margin for a busy machine.
BOUND=$(((3000 + 1000) * TIME_FACTOR + 1500))
[ "$UNTIMED" = false ] || GAP=$((WAIT_LIMIT * 1000)) BOUND=$((WAIT_LIMIT * 1000))
# The longest partition, in tenths of a second. It exceeds the usual BOUND, to
# expose calls that wait for the partition to heal.
CUT_MAX=60
ALL=$(seq "$NODES")
LEARNERS=$(seq "$((VOTERS + 1))" "$NODES")
MAJORITY=$((VOTERS / 2 + 1))

random_node() {
	random "$NODES"
	node=$((random + 1))
}

launches() {
	launch_node "$@" --bootstrap
}

# signal_all SIGNAL STATUS: signals all nodes at once and expects that status.
signal_all() {
	for i in $ALL; do
		kill "-$1" "$(pid_of "$i")" || return 1
	done
	for i in $ALL; do
		NODE_PID=$(pid_of "$i")
		ends_with "$2" || return 1
		rm -f "$WORK/n$i.pid"
	done
	NODE_PID=
}

# ---- Faults -------------------------------------------------------------

# event WORD [NODE]: records a fault for clients.py.
event() {
	echo "$(date +%s%N) $*" >>"$HISTORY.events"
}

fault_kill() {
	random_node
	echo "kill -9 of n$node"
	kill_node_of "$node"
	random 20
	pause "$random"
	launches "$node"
}

fault_kill_majority() {
	echo "kill -9 of a majority"
	event lost
	for i in $(seq "$MAJORITY"); do
		kill_node_of "$i"
	done
	random 10
	pause "$random"
	for i in $(seq "$MAJORITY"); do
		launches "$i"
	done
	all_serve && event back
}

fault_kill_all() {
	echo "kill -9 of all"
	event lost
	signal_all KILL 137 || return 1
	for i in $ALL; do
		launches "$i"
	done
	all_serve && event back
}

pause_node() {
	random "$PAUSE_MAX"
	echo "n$1 is paused for $random tenths of a second"
	event pause "$1"
	kill -STOP "$(pid_of "$1")"
	pause "$random"
	kill -CONT "$(pid_of "$1")"
	event resume "$1"
}

fault_pause() {
	random_node
	pause_node "$node"
}

fault_pause_leader() {
	# shellcheck disable=SC2086 # A list of words.
	node=$(leader_number $ALL) || random_node
	pause_node "$node"
}

fault_pause_all() {
	random "$PAUSE_MAX"
	echo "all are paused for $random tenths of a second"
	event lost
	for i in $ALL; do
		event pause "$i"
		kill -STOP "$(pid_of "$i")"
	done
	pause "$random"
	for i in $ALL; do
		kill -CONT "$(pid_of "$i")"
		event resume "$i"
	done
	all_serve && event back
}

# successes PATTERN: prints how many of the clients' operations of these kinds have succeeded.
successes() {
	cat "$HISTORY.d"/* | grep -cE " ok ($1) "
}

# clients_pass READS WRITES
clients_pass() {
	[ "$(successes read)" -gt "$1" ] && [ "$(successes 'set|append')" -gt "$2" ]
}

# is_replaced NODE: succeeds if another node leads.
is_replaced() {
	# shellcheck disable=SC2046 # A list of words.
	leader_number $(echo "$ALL" | grep -vx "$1")
}

# keep_partition TENTHS [LEADER]: waits that long, and heals the network. In the row
# "partitions", the cut must first drop packets, and the clients must read and write meanwhile.
# A LEADER that is cut off must be replaced, but other rows also heal during the election.
keep_partition() {
	if [ "$ROW" != partitions ]; then
		pause "$1"
		[ "$#" = 1 ] || [ "$1" -lt 30 ] || [ "$VOTERS" -lt 3 ] || poll is_replaced "$2" || return 1
		heal
		return
	fi
	# Each node has two clients, and each may still be completing an earlier operation.
	reads=$(($(successes read) + 2 * NODES)) writes=$(($(successes 'set|append') + 2 * NODES))
	pause "$1"
	[ "$#" = 1 ] || poll is_replaced "$2" || return 1
	poll has_dropped_packets && poll clients_pass "$reads" "$writes" && heal
}

fault_alone() {
	# shellcheck disable=SC2086 # A list of words.
	node=$(leader_number $ALL) || random_node
	random "$CUT_MAX"
	echo "n$node is cut off${LEARNERS:+, with the learners}"
	for i in $(seq "$VOTERS"); do
		[ "$i" != "$node" ] || continue
		for j in "$node" $LEARNERS; do
			cut "$i" "$j" && cut "$j" "$i"
		done
	done
	keep_partition "$((random + 5))" "$node"
}

fault_one_way() {
	random_node
	from=$node
	random "$((NODES - 1))"
	to=$(((from + random) % NODES + 1))
	random "$CUT_MAX"
	echo "packets from n$from to n$to are dropped"
	cut "$from" "$to"
	keep_partition "$((random + 5))"
}

# Splits the cluster into a majority and a minority.
fault_split() {
	echo "a majority and a minority"
	for i in $(seq "$MAJORITY"); do
		for j in $(seq "$((MAJORITY + 1))" "$NODES"); do
			cut "$i" "$j" && cut "$j" "$i"
		done
	done
	random "$CUT_MAX"
	keep_partition "$((random + 5))"
}

# Splits the cluster into halves that are connected only through one node.
fault_bridge() {
	random_node
	echo "n$node bridges two halves"
	half=$(((NODES - 1) / 2))
	a=
	b=
	for i in $ALL; do
		[ "$i" != "$node" ] || continue
		if [ "$half" -gt 0 ]; then
			a="$a $i"
			half=$((half - 1))
		else
			b="$b $i"
		fi
	done
	for i in $a; do
		for j in $b; do
			cut "$i" "$j" && cut "$j" "$i"
		done
	done
	random "$CUT_MAX"
	keep_partition "$((random + 5))"
}

fault_flap() {
	# shellcheck disable=SC2086 # A list of words.
	node=$(leader_number $ALL) || random_node
	echo "n$node is cut off again and again"
	for flap in 1 2 3 4; do
		event fault
		alone "$node"
		random 12
		if [ "$flap" = 1 ]; then
			keep_partition "$random" "$node"
		else
			pause "$random" && heal
		fi || return 1
		random 5
		pause "$random"
	done
}

fault_stop() {
	random_node
	echo "n$node stops and starts"
	stop_node_of "$node" || return 1
	launches "$node"
}

all_serve() {
	for i in $ALL; do
		node_serves "$i" || return 1
	done
}

# Injects one random fault of the row and waits until all nodes serve again.
one_fault() {
	event fault
	kind=$ROW
	[ "$ROW" != bursts ] || kind=$((count % 3))
	case $kind in
	crash | 0) random 10 ;;
	pause | 1) random 5 && random=$((random + 10)) ;;
	network | 2) random 10 && random=$((random + 15)) ;;
	partitions)
		set -- alone one_way split bridge flap
		shift $(((count - 1) % $#))
		"fault_$1" && all_serve
		return
		;;
	stop) random 2 && random=$((random * 25)) ;;
	all) random 26 ;;
	esac
	case $random in
	0 | 1 | 2 | 3 | 4 | 5 | 6) fault_kill ;;
	7 | 8) fault_kill_majority ;;
	9) fault_kill_all ;;
	10 | 11) fault_pause ;;
	12 | 13) fault_pause_leader ;;
	14) fault_pause_all ;;
	15 | 16 | 17) fault_alone ;;
	18 | 19 | 20) fault_one_way ;;
	21 | 22) fault_split ;;
	23) fault_bridge ;;
	24) fault_flap ;;
	25) fault_stop ;;
	esac && all_serve
}

# ---- Verification -------------------------------------------------------

verifies() {
	limit "$TOOLS/loadcheck" verify "$WORK/m$1/load" "$JOURNAL"
}

# The leader's own checks are too rare to meet many faults.
start_checks() {
	until [ -e "$HISTORY.stop" ]; do
		random_node
		in_shell sh 'echo start >"$1/.ctl/check"' "$WORK/m$node"
		sleep 1
	done
}

save_artifacts() {
	[ -z "${KEEP:-}" ] || [ "$FAILED" = 0 ] ||
		cp -r "$JOURNAL" "$HISTORY"* "$WORK"/n*.log "$KEEP"
}

# Succeeds if all nodes have applied the commit index and it has stopped moving.
is_quiet() {
	before=$(status_field 1 commit)
	for i in $ALL; do
		[ "$(status_field "$i" applied)" = "$before" ] || return 1
	done
	[ "$(status_field 1 commit)" = "$before" ]
}

# Compares the file system records of all nodes. Other records may differ,
# because stopping adds entries without commands.
are_equal() {
	for i in $ALL; do
		"$HUFFCTL" check --data-dir "$WORK/d$i" || return 1
		"$HUFFCTL" dump --data-dir "$WORK/d$i" >"$WORK/dump" || return 1
		grep -E '^(inode|dentry|data|xattr|lock) ' "$WORK/dump" \
			>"$WORK/dump$i"
		[ -s "$WORK/dump$i" ] || return 1
		cmp "$WORK/dump1" "$WORK/dump$i" || return 1
	done
	echo "$(wc -l <"$WORK/dump1") records each"
}

bursts=
case $ROW in
bursts) kill_ms=0 bursts=--bursts ;;
crash | stop) kill_ms=2000 ;;
all) kill_ms=5000 ;;
pause | network | partitions) kill_ms=0 ;;
*)
	echo "Bail out! no such row: $ROW"
	exit 1
	;;
esac
echo "# seed $SEED: chaos.sh $ROW $ROUNDS $SIZE $SEED $MODE"
[ "$MODE" != lease ] || export HUFFLERAFT_READ_MODE=lease
must "$VOTERS voters start in network namespaces" start_cluster "$VOTERS"
[ "$MODE" != mixed ] || export HUFFLERAFT_READ_MODE=lease
for i in $LEARNERS; do
	launch_node "$i" --learner --join "$(address_of 1)"
	check "n$i joins as a learner" node_serves "$i"
done
[ "$FAILED" = 0 ] || finish
must "a directory for the load is created" poll limit mkdir -p "$WORK/m1/load"
must "a directory for the clients is created" poll limit mkdir -p "$WORK/m1/clients"
dirs=
client_dirs=
for i in $ALL; do
	dirs="$dirs $WORK/m$i/load"
	client_dirs="$client_dirs $WORK/m$i/clients"
done
# This load reads on every node, which prevents pair commits while it lasts.
load_ms=$((TEST_TIMEOUT * 1000))
[ -z "$bursts" ] || load_ms=$((1000 * TIME_FACTOR))
# shellcheck disable=SC2086 # A list of words.
"$TOOLS/loadcheck" load -w -j "$NODES" -t "$load_ms" \
	-S $((SEED + 1)) "$JOURNAL" $dirs >"$WORK/load" 2>&1 &
LOADER=$!
track_pid "$LOADER"
# shellcheck disable=SC2086
timeout -k 1 "$TEST_TIMEOUT" python3 "$(dirname "$0")/../lib/clients.py" \
	--seed "$SEED" --bound "$BOUND" --gap "$GAP" --kill "$kill_ms" $bursts \
	--limit "$TEST_TIMEOUT" "$HISTORY" $client_dirs >"$WORK/clients" 2>&1 &
CLIENTS=$!
track_pid "$CLIENTS"
has_begun() {
	grep -q '^done .* 0 ' "$JOURNAL" && grep -q ' ok ' "$HISTORY.d"/*
}
check "the loads begin" poll has_begun
start_checks >/dev/null 2>&1 &
CHECKER=$!
track_pid "$CHECKER"
count=0
while [ "$count" -lt "$ROUNDS" ] && [ "$FAILED" = 0 ]; do
	count=$((count + 1))
	check "fault $count" one_fault
	echo "# $(head -n 1 "$OUTPUT")"
	random 20
	pause "$random"
done
load_ends() {
	[ -n "$bursts" ] || kill -TERM "$LOADER"
	wait "$LOADER"
	rv=$?
	untrack_pid "$LOADER"
	cat "$WORK/load"
	return "$rv"
}
check "the load ends without an error" load_ends
echo "# $(tail -n 1 "$OUTPUT")"
for i in $ALL; do
	check "n$i is connected" poll is_connected "$i" "$VOTERS"
done
clients_end() {
	: >"$HISTORY.stop"
	wait "$CLIENTS"
	rv=$?
	untrack_pid "$CLIENTS"
	cat "$WORK/clients"
	return "$rv"
}
check "no client hangs, and the majority makes progress" clients_end
echo "# $(head -n 1 "$OUTPUT")"
wait "$CHECKER"
untrack_pid "$CHECKER"
is_linearizable() {
	python3 "$(dirname "$0")/../lib/kept_appends.py" <"$HISTORY" >"$HISTORY.filtered" &&
		timeout -k 1 600 "$TOOLS/history" "$HISTORY.filtered"
}
check "the history is linearizable" is_linearizable
verdict=$(tail -n 1 "$OUTPUT")
echo "# $verdict"
# An empty history is linearizable too. The verdict begins with the number of operations.
check "the clients have read and written" clients_pass "$((ROUNDS * NODES))" "$((ROUNDS * NODES))"
check "the history has all their reads and writes" test "${verdict%% *}" -ge "$(successes 'read|set|append')"
for i in $ALL; do
	check "n$i has every acknowledged write" verifies "$i"
done
echo "# $(tail -n 1 "$OUTPUT")"
[ "$MODE" = quorum ] ||
	check "leases were used" poll is yes status_field 1 leases-used
check "a last check finds all members equal" poll ctl_on 1 check --cluster
check "the nodes have compared their hashes" grep -c members-equal "$WORK"/n*.log
echo "# $(grep -c members-equal "$WORK/n1.log") complete checks at n1"
check "no node has reported a difference" not grep member-differs "$WORK"/n*.log
check "the cluster is idle" poll is_quiet
check "all stop" signal_all TERM 0
check "all have the same records" are_equal
echo "# $(tail -n 1 "$OUTPUT")"
save_artifacts
check_net_gone

finish
