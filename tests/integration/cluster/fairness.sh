#!/bin/sh
#
# Programs write as much as the cluster takes: on every node each gets its turn,
# and so do small calls; and a node that is slower than the others keeps up.
#
# Usage: crowd.sh [MEBIBYTES]: of each of 24 writers

# shellcheck source=tests/integration/lib/lib.sh
. "$(dirname "$0")/../lib/lib.sh"
# shellcheck source=tests/integration/lib/cluster_lib.sh
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse

NODE_OPTIONS= # The time-outs that users have.
CALL_LIMIT=$STORY_LIMIT

# crowd I: eight writers at this node; ends when they have.
crowd() {
	seq 8 | limit xargs -P 8 -I {} dd if="$WORK/value" of="$WORK/m$1/$1.{}" \
		bs=1M status=none
}

# small_calls I
small_calls() {
	in_shell sh 'echo "$2" >"$1" && flock "$1" grep -qx "$2" "$1"' \
		"$WORK/m$1/small" "$1"
}

all_get_their_turn() {
	bad=0
	set --
	for number in 1 2 3; do
		crowd "$number" &
		note_pid "$!"
		set -- "$@" "$!"
	done
	for writers in "$@"; do
		until has_ended "$writers"; do
			small_calls 1 && small_calls 2 && small_calls 3 || bad=1
		done
		wait "$writers" || bad=1
		forget_pid "$writers"
	done
	return "$bad"
}

# The last node runs for a quarter of the time.
write_beside_a_slow_node() {
	crowd 1 &
	writers=$!
	note_pid "$writers"
	until has_ended "$writers"; do
		kill -STOP "$(pid_of 3)" && sleep 0.3
		kill -CONT "$(pid_of 3)" && sleep 0.1
	done
	forget_pid "$writers"
	wait "$writers" && small_calls 3
}

head -c "${1:-80}M" /dev/urandom >"$WORK/value"
check "three nodes" start_cluster 3
check "one of them is slow" write_beside_a_slow_node
check "it needs no checkpoint" not grep checkpoint- "$WORK/n3.log"
check "no call fails" all_get_their_turn
check "all values are whole" \
	limit diff --from-file "$WORK/value" "$WORK"/m2/[1-3].[1-8]
check "all stop" stop_cluster

finish
