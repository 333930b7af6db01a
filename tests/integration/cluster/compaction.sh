#!/bin/sh
#
# Overwrites one key many times and checks that log compaction bounds the disk
# usage, the memory and the restart time of every node. The test writes several
# times the allowed size, so it fails without compaction.
#
# Usage: compaction.sh [OVERWRITES [BYTES [NODES]]]
#
# An empty argument selects the default.

TEST_TIMEOUT=${TEST_TIMEOUT:-1200}
. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse

OVERWRITES=${1:-12000}
BYTES=${2:-65536}
NODES=${3:-1}
# Keep the default heartbeat interval: a restarted node waits for a heartbeat.
NODE_OPTIONS="--request-timeout 30s"
DATA_KIB_MAX=$((300 * 1000)) # Without the ballast.
MEMORY_KIB_MAX=$((200 * 1000))
# The tight bound is for a run with arguments, which has the machine to itself.
RESTART_MS_MAX=2000
[ -n "${1:-}" ] || RESTART_MS_MAX=8000
CALL_LIMIT=$TEST_TIMEOUT

data_kib() {
	echo $(($(kibibytes "$WORK/d$1") - $(kibibytes "$WORK/d$1/ballast")))
}

is_below() {
	echo "$1, allowed $2"
	[ "$1" -le "$2" ]
}

# Succeeds if the key has the size that the load writes.
has_full_size() {
	is "$BYTES" limit stat -c %s "$WORK/m$1/key"
}

# Waits until the other nodes have a leader, so that the timed restart does not
# include an election.
others_have_leader() {
	[ "$NODES" = 1 ] || poll others_lead "$1"
}
others_lead() {
	for other in $(seq "$NODES"); do
		[ "$other" = "$1" ] || ! node_is "$other" leader || return 0
	done
	return 1
}

starts() {
	launch_node "$1" && node_serves "$1"
}

# Prints the last line of the previous check's output.
print_result() {
	tail -n 1 "$OUTPUT" | sed 's/^/# /'
}

written_kib=$((OVERWRITES * BYTES / 1024))
check "the load exceeds the allowed size" \
	[ "$written_kib" -gt $((2 * DATA_KIB_MAX)) ]
must "the cluster starts" start_cluster "$NODES"
# Write on a follower, if there is one.
check "a key is written" in_shell sh 'echo v >"$1"' "$WORK/m$NODES/key"
check "it is overwritten $OVERWRITES times with $BYTES bytes" \
	limit "$TOOLS/overwrite" -j 64 -l "$BYTES" "$OVERWRITES" \
	"$WORK/m$NODES/key"
print_result
for i in $(seq "$NODES"); do
	check "node $i: the value is complete" has_full_size "$i"
	check "the data directory is small" \
		is_below "$(data_kib "$i")" "$DATA_KIB_MAX"
	print_result
	if [ -z "$SANITIZER" ]; then
		check "the memory was small" \
			is_below "$(memory_kib "$(pid_of "$i")")" "$MEMORY_KIB_MAX"
		print_result
	fi
done
for i in $(seq "$NODES"); do
	check "node $i: kill -9" kill_node_of "$i"
	check "the others have a leader" others_have_leader "$i"
	check "the start is short after a crash" \
		within "$RESTART_MS_MAX" starts "$i"
	print_result
	check "the value is complete" has_full_size "$i"
	check "the node stops" stop_node_of "$i"
	check "the others have a leader" others_have_leader "$i"
	check "the start is short after a clean stop" \
		within "$RESTART_MS_MAX" starts "$i"
	print_result
	check "the value is complete" has_full_size "$i"
done
check "all stop" stop_cluster

finish
