#!/bin/sh
#
# A cluster grows from one node to five, shrinks to one again, and grows to three
# once more while it is written to: nothing that was acknowledged is lost,
# appended lines are there once. Half of those that go are followers, half lead
# at the time; those that come back have lost their data.
#
# Usage: grow.sh [MILLISECONDS]   of load beside each change

# shellcheck source=tests/integration/lib/lib.sh
. "$(dirname "$0")/../lib/lib.sh"
# shellcheck source=tests/integration/lib/cluster_lib.sh
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse
LOAD_MS=${1:-1500}
JOURNAL=$WORK/journal
round=0

# mounts I...
mounts() {
	for number in "$@"; do
		echo "$WORK/m$number"
	done
}

# beside "I..." COMMAND...: while the mounts of these are written to.
beside() {
	numbers=$1
	shift
	round=$((round + 1))
	# shellcheck disable=SC2046,SC2086 # They are words.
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

# all_is_there I: at the mount of this one.
all_is_there() {
	limit "$TOOLS/loadcheck" verify "$WORK/m$1" "$JOURNAL"
}

# joins I MEMBER: through this member.
joins() {
	launch_node "$1" && node_becomes "$1" unjoined &&
		limit mkdir "$WORK/m$2/.join/$(address_of "$1")" &&
		node_serves "$1"
}

# leaves I MEMBER
leaves() {
	limit rmdir "$WORK/m$2/.join/$(address_of "$1")" &&
		node_becomes "$1" removed
}

# leads I MEMBER: is made to.
leads() {
	in_shell bash 'echo "$2" >"$1/.leader"' "$WORK/m$2" "n$1" &&
		node_becomes "$1" leader
}

# joins_anew I MEMBER: one that was removed, with nothing.
joins_anew() {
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

check "one node" start_cluster 1
check "a second joins, through the first" beside 1 joins 2 1
check "a third, through the second" beside "1 2" joins 3 2
check "all is there, at the third" all_is_there 3
check "a fourth, through the third" beside "1 2 3" joins 4 3
check "a fifth, through the fourth" beside "1 2 3" joins 5 4
check "they are five" poll members_are 5 1 2 3 4 5
check "all is there, at the fifth" all_is_there 5

check "the first leads" leads 1 2
check "a follower goes" beside "1 2 4 5" leaves 3 2
check "the leader goes" beside "2 4 5" leaves 1 1
check "they are three" poll members_are 3 2 4 5
check "all is there, at the fourth" all_is_there 4
check "the fifth leads" leads 5 2
check "it goes, asked at another one" beside "2 4" leaves 5 4
check "the fourth leads" leads 4 2
check "it goes" beside 2 leaves 4 4
check "one is left" poll members_are 1 2
check "which leads" node_becomes 2 leader
check "it goes on" beside 2 true
check "all is there" all_is_there 2
check "those that went take nothing" fails_with "Read-only file system" \
	in_shell bash 'echo v >"$1"' "$WORK/m1/k"

check "the first comes back, wiped" beside 2 joins_anew 1 2
check "the third, through the first" beside "1 2" joins_anew 3 1
check "they are three again" poll members_are 3 1 2 3
check "they go on" beside "1 2 3" true
for i in 1 2 3; do
	check "all is there, at node $i" all_is_there "$i"
done
check "they all stop" stop_cluster

finish
