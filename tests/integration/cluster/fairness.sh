#!/bin/sh
#
# Saturates a cluster with writers. The writers on every node must make
# progress, small calls must still succeed, and a slow node must keep up without
# a snapshot.
#
# Usage: fairness.sh [MEBIBYTES]
#   MEBIBYTES  the amount for each writer beside the slow node; the 24 later writers get half

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse

NODE_OPTIONS= # Use the default timeouts.
CALL_LIMIT=$TEST_TIMEOUT

# run_writers I: runs eight writers on node I and waits for them.
run_writers() {
	seq 8 | limit xargs -P 8 -I {} dd if="$WORK/value" of="$WORK/m$1/$1.{}" \
		bs=1M status=none
}

# small_calls I: writes, locks and reads a small file on node I.
small_calls() {
	in_shell sh 'echo "$2" >"$1" && flock "$1" grep -qx "$2" "$1"' \
		"$WORK/m$1/small" "$1"
}

all_make_progress() {
	bad=0
	set --
	for number in 1 2 3; do
		run_writers "$number" &
		track_pid "$!"
		set -- "$@" "$!"
	done
	for writers in "$@"; do
		until has_ended "$writers"; do
			small_calls 1 && small_calls 2 && small_calls 3 || bad=1
		done
		wait "$writers" || bad=1
		untrack_pid "$writers"
	done
	return "$bad"
}

# Writes while node 3 is stopped for three quarters of the time.
write_beside_a_slow_node() {
	run_writers 1 &
	writers=$!
	track_pid "$writers"
	until has_ended "$writers"; do
		kill -STOP "$(pid_of 3)" && sleep 0.3
		kill -CONT "$(pid_of 3)" && sleep 0.1
	done
	untrack_pid "$writers"
	wait "$writers" && small_calls 3
}

head -c "${1:-80}M" /dev/urandom >"$WORK/value"
must "three nodes start" start_cluster 3
check "writes succeed while one node is slow" write_beside_a_slow_node
check "the slow node needs no snapshot" not grep checkpoint- "$WORK/n3.log"
# The nodes share one tmpfs, on which the full amount would need about 11 GiB.
truncate -s "$((${1:-80} / 2))M" "$WORK/value"
check "no call fails" all_make_progress
check "all values are complete" \
	limit diff --from-file "$WORK/value" "$WORK"/m2/[1-3].[1-8]
check "all stop" stop_cluster

finish
