#!/bin/sh
#
# Grows a cluster from one node to five, shrinks it to one and grows it to
# three, all under write load. No acknowledged write may be lost or duplicated.
# Both followers and leaders are removed, and nodes rejoin without their data.
#
# Usage: grow.sh [MILLISECONDS]
#   MILLISECONDS  the duration of the load during each change

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse
LOAD_MS=${1:-1500}
JOURNAL=$WORK/journal
round=0

# mounts I...: prints the mount points of these nodes.
mounts() {
	for number in "$@"; do
		echo "$WORK/m$number"
	done
}

# under_load "I..." COMMAND...: runs the command while writing to these nodes.
under_load() {
	numbers=$1
	shift
	round=$((round + 1))
	# shellcheck disable=SC2046,SC2086 # A list of words.
	limit "$TOOLS/loadcheck" load -j 4 -t "$LOAD_MS" -S "$round" \
		"$JOURNAL" $(mounts $numbers) >"$WORK/load.out" 2>&1 &
	load=$!
	"$@"
	rv=$?
	wait "$load"
	loaded=$?
	cat "$WORK/load.out"
	[ "$rv" = 0 ] && [ "$loaded" = 0 ]
}

# has_all_writes I: verifies node I's mount against the load's journal.
has_all_writes() {
	limit "$TOOLS/loadcheck" verify "$WORK/m$1" "$JOURNAL"
}

# joins I MEMBER: starts node I and adds it through that member.
joins() {
	launch_node "$1" && node_becomes "$1" unjoined &&
		limit mkdir "$WORK/m$2/.join/$(address_of "$1")" &&
		node_serves "$1"
}

# leaves I MEMBER: removes node I through that member.
leaves() {
	limit rmdir "$WORK/m$2/.join/$(address_of "$1")" &&
		node_becomes "$1" removed
}

# leads I MEMBER: transfers leadership to node I through that member.
leads() {
	in_shell bash 'echo "$2" >"$1/.leader"' "$WORK/m$2" "n$1" &&
		node_becomes "$1" leader
}

# rejoins_empty I MEMBER: deletes a removed node's data and adds it again.
rejoins_empty() {
	stop_node_of "$1" && rm -rf "$WORK/d$1" && joins "$1" "$2"
}

members_are() {
	wanted=$1
	shift
	for number in "$@"; do
		[ "$(limit ls "$WORK/m$number/.join" | wc -l)" = "$wanted" ] ||
			return 1
	done
}

must "one node starts" start_cluster 1
check "a second joins, through the first" under_load 1 joins 2 1
check "a third joins, through the second" under_load "1 2" joins 3 2
check "the third has all writes" has_all_writes 3
check "a fourth joins, through the third" under_load "1 2 3" joins 4 3
check "a fifth joins, through the fourth" under_load "1 2 3" joins 5 4
check "all list five members" poll members_are 5 1 2 3 4 5
check "the fifth has all writes" has_all_writes 5

check "the first leads" leads 1 2
check "a follower is removed" under_load "1 2 4 5" leaves 3 2
check "the leader removes itself" under_load "2 4 5" leaves 1 1
check "all list three members" poll members_are 3 2 4 5
check "the fourth has all writes" has_all_writes 4
check "the fifth leads" leads 5 2
check "it is removed through another node" under_load "2 4" leaves 5 4
check "the fourth leads" leads 4 2
check "it removes itself" under_load 2 leaves 4 4
check "one member is left" poll members_are 1 2
check "it leads" node_becomes 2 leader
check "it accepts writes" under_load 2 true
check "it has all writes" has_all_writes 2
check "a removed node refuses writes" fails_with "Read-only file system" \
	in_shell bash 'echo v >"$1"' "$WORK/m1/k"

check "the first rejoins without its data" under_load 2 rejoins_empty 1 2
check "the third rejoins, through the first" under_load "1 2" rejoins_empty 3 1
check "all list three members" poll members_are 3 1 2 3
check "all accept writes" under_load "1 2 3" true
for i in 1 2 3; do
	check "node $i has all writes" has_all_writes "$i"
done
check "they all stop" stop_cluster

finish
