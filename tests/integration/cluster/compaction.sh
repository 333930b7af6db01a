#!/bin/sh
#
# One key that is overwritten many times does not fill the disk, nor the
# memory, and does not make the next start slow. What is written is several
# times what may stay: without compaction the log alone is too large. This is so
# on each of several nodes, too.
#
# Usage: compaction.sh [OVERWRITES [BYTES [NODES]]]   "": as without it

# shellcheck source=tests/integration/lib/lib.sh
STORY_LIMIT=${STORY_LIMIT:-1200}
. "$(dirname "$0")/../lib/lib.sh"
# shellcheck source=tests/integration/lib/cluster_lib.sh
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse

OVERWRITES=${1:-12000}
BYTES=${2:-65536}
NODES=${3:-1}
# A node that starts hears of its leader with the next heartbeat.
NODE_OPTIONS="--request-timeout 30s"
DATA_KIB_MAX=$((300 * 1000)) # Without the ballast.
MEMORY_KIB_MAX=$((200 * 1000))
# Alone on the machine; beside other tests it takes what they leave.
RESTART_MS_MAX=2000
[ -n "${1:-}" ] || RESTART_MS_MAX=8000
CALL_LIMIT=$STORY_LIMIT

data_kib() {
	echo $(($(kibibytes "$WORK/d$1") - $(kibibytes "$WORK/d$1/ballast")))
}

is_below() {
	echo "$1, allowed $2"
	[ "$1" -le "$2" ]
}

# The value is one of the load's.
is_whole() {
	is "$BYTES" limit stat -c %s "$WORK/m$1/key"
}

# Those that stay have a leader: what is timed is the start, and no election.
others_go_on() {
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

# What the last check found.
figure() {
	tail -n 1 "$OUTPUT" | sed 's/^/# /'
}

written_kib=$((OVERWRITES * BYTES / 1024))
check "more is written than may stay" \
	[ "$written_kib" -gt $((2 * DATA_KIB_MAX)) ]
check "the cluster starts" start_cluster "$NODES"
# At a follower, if there is one.
check "a key" in_shell sh 'echo v >"$1"' "$WORK/m$NODES/key"
check "is overwritten $OVERWRITES times with $BYTES bytes" \
	limit "$TOOLS/overwrite" -j 64 -l "$BYTES" "$OVERWRITES" \
	"$WORK/m$NODES/key"
figure
for i in $(seq "$NODES"); do
	check "node $i: the value is whole" is_whole "$i"
	check "the data directory is small" \
		is_below "$(data_kib "$i")" "$DATA_KIB_MAX"
	figure
	if [ -z "$SANITIZER" ]; then
		check "the memory was small" \
			is_below "$(memory_kib "$(pid_of "$i")")" "$MEMORY_KIB_MAX"
		figure
	fi
done
for i in $(seq "$NODES"); do
	check "node $i: kill -9" kill_node_of "$i"
	check "the others go on" others_go_on "$i"
	check "the start is short after a crash" \
		within "$RESTART_MS_MAX" starts "$i"
	figure
	check "the value is whole" is_whole "$i"
	check "the node stops" stop_node_of "$i"
	check "the others go on" others_go_on "$i"
	check "the start is short after a clean stop" \
		within "$RESTART_MS_MAX" starts "$i"
	figure
	check "the value is whole" is_whole "$i"
done
check "all stop" stop_cluster

finish
