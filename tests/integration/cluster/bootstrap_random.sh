#!/bin/sh
#
# Starts clusters of one to five nodes with --bootstrap-expect in a random
# order, and kills random nodes while the cluster forms. There must be one
# cluster in the end, with every acknowledged write. Then checks that nodes
# which all lose their data do not bootstrap while other members remember them.
#
# Usage: bootstrap_random.sh [ROUNDS [SEED]]

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/formation_lib.sh"

need_fuse

ROUNDS=${1:-15}
SEED=${2:-$(date +%s)}
echo "# seed $SEED"
NODE_OPTIONS="--request-timeout 2s --election-timeout 1s"

# draw N: sets DRAWN to a number from 1 to N.
draw() {
	SEED=$(((SEED * 1103515245 + 12345) % 2147483648))
	DRAWN=$((SEED / 65536 % $1 + 1))
}

# Prints the numbers of the nodes in an order that depends on the seed.
shuffled() {
	seq "$SIZE" | awk -v seed="$SEED" 'BEGIN { srand(seed) }
		{ print rand(), $0 }' | sort | sed 's/.* //'
}

expecting() {
	draw 2
	# shellcheck disable=SC2046 # A list of words.
	launch_node "$1" --bootstrap-expect "$SIZE" --join "$(list_of $(shuffled))"
}

# Sleeps for up to 0.4 seconds, and for up to 9 ms in every other call.
pause() {
	draw 2
	draw $((DRAWN == 1 ? 9 : 400))
	sleep "$(printf '0.%03d' "$DRAWN")"
}

# Tries to create a file at a random node, and records it if that succeeds.
try_write() {
	draw "$SIZE"
	[ -e "$WORK/m$DRAWN/.status" ] || return 0
	! limit mkdir "$WORK/m$DRAWN/w$SEED" || echo "w$SEED" >>"$WORK/written"
}

# Each attempt during the kills may fail, and has_written needs a name to look for.
writes_last() {
	limit mkdir -p "$WORK/m1/last" && echo last >>"$WORK/written"
}

has_written() {
	while read -r name; do
		limit stat "$WORK/m$1/$name" >/dev/null || return 1
	done <"$WORK/written"
}

# The first kill hits the creator within moments of its decision.
form_with_kills() {
	for node in $(shuffled); do
		expecting "$node" && pause
	done
	poll grep -q bootstrapping "$WORK/n1.log" || return 1
	victim=1
	for _ in 1 2 3 4; do
		pause
		kill_node_of "$victim" && expecting "$victim" || return 1
		pause && try_write
		draw "$SIZE"
		victim=$DRAWN
	done
	# shellcheck disable=SC2046 # A list of words.
	is_one_cluster $(seq "$SIZE") && poll writes_last && has_written "$victim"
}

begin_round() {
	stop_any_nodes && rm -rf "$WORK"/d? && : >"$WORK/written" || return 1
	[ ! -e "$WORK/n1.log" ] || mv "$WORK/n1.log" "$WORK/n1-$round.log"
}

for round in $(seq "$ROUNDS"); do
	SIZE=$(((round + 1) % 5 + 1))
	check "round $round begins" begin_round
	check "a cluster of $SIZE forms despite kills" form_with_kills
done

round=last
SIZE=2
check "the last round begins" begin_round
expecting 1
expecting 2
check "two nodes form a cluster" is_one_cluster 1 2
must "a third node is added" join_node 3
check "all three vote" is_one_cluster 1 2 3
for i in 1 2; do
	check "node $i is killed" kill_node_of "$i"
	rm -r "$WORK/d$i"
done
expecting 1
expecting 2
check "the emptied nodes learn that they are missed" health_says 1 \
	"$(address_of 2) \(an existing cluster lists it.*this node \(an existing"
sleep 5 # Longer than they would need to bootstrap.
check "they show no tree" serves_nothing 1
check "they have not bootstrapped again" is 1 grep -c bootstrapping "$WORK/n1.log"
check "all stop" stop_cluster

finish
