#!/bin/sh
#
# Delays every sync, and measures how long writes stop for each kind of election, with
# the default timeouts. Unlike a simulated node, a real one reads no socket between the
# save of its vote and its next timeout.
#
# Usage: slow_disks.sh SYNC-MS LIMIT-SECONDS [OPTION...]

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse
need_bad_disk
SYNC_MS=$1 LIMIT_MS=$(($2 * 1000))
shift 2
NODE_OPTIONS=$*

prefix_of() {
	echo "env SLOWSYNC=$WORK/slow$1"
}

# Replaces the file, because an empty one would block all syncs.
slow_down() {
	for node; do
		echo "$SYNC_MS" >"$WORK/delay" && mv "$WORK/delay" "$WORK/slow$node" || return 1
	done
}

writes() {
	in_shell sh 'echo value >"$1/key"' "$WORK/m$1"
}

clock_ms() {
	awk '{ printf "%.0f", $1 * 1000 }' /proc/uptime
}

keep_writing() {
	while [ -e "$WORK/load" ]; do
		writes "$THIRD" 2>/dev/null || sleep 0.1
	done
}

# Starts the missing nodes with quick disks, and assigns the roles.
prepare() {
	rm -f "$WORK"/slow?
	for node in $DOWN; do
		launch_node "$node" && node_serves "$node" || return 1
	done
	all_connected 1 2 3 && LEADER=$(leader_number 1 2 3) || return 1
	NEXT=$((LEADER % 3 + 1)) THIRD=$(((LEADER + 1) % 3 + 1)) DOWN=
}

# ---- The causes of an election ----------------------------------------

crash() {
	DOWN=$LEADER
	kill_node_of "$LEADER"
}

silence() {
	DOWN=$LEADER
	freeze "$(pid_of "$LEADER")"
}

# The rest of a slow stop is no outage.
stop() {
	DOWN=$LEADER
	NODE_LOG=$WORK/n$LEADER.log
	mark_log
	kill "$(pid_of "$LEADER")" && poll eval 'new_log | grep handed-over'
}

transfer() {
	ctl_on "$THIRD" leader "n$NEXT" && node_is "$NEXT" leader
}

# Only the time after the slow start counts.
restart() {
	for node in 1 2 3; do
		kill_node_of "$node" && launch_node "$node" || return 1
	done
	for node in 1 2 3; do
		poll limit test -e "$WORK/m$node/.status" || return 1
	done
	BEGAN_MS=$(clock_ms)
}

resumes_after() {
	BEGAN_MS=$(clock_ms)
	"$1" && poll writes "$NEXT" || return 1
	TOOK_MS=$(($(clock_ms) - BEGAN_MS))
	[ "$TOOK_MS" -le "$LIMIT_MS" ]
}

# scenario CAUSE all|one
scenario() {
	must "three nodes are connected" prepare
	slow_down "$NEXT"
	[ "$2" = one ] || slow_down 1 2 3
	: >"$WORK/load"
	keep_writing &
	writer=$!
	track_pid "$writer"
	must "a write succeeds on slow disks" writes "$NEXT"
	TOOK_MS=
	check "writes resume in time after a $1, with $2 of the disks slow" resumes_after "$1"
	echo "# $TOOK_MS ms"
	rm -f "$WORK/load" "$WORK"/slow?
	wait "$writer"
	untrack_pid "$writer"
	case $1 in
	silence) must "the silent node is killed" kill_node_of "$LEADER" ;;
	stop) NODE_PID=$(pid_of "$LEADER") && must "the stop ends" ends_with 0 ;;
	esac
}

DOWN=
must "three nodes start" start_cluster 3
for disks in all one; do
	for cause in crash silence stop transfer restart; do
		scenario "$cause" "$disks"
	done
done
check "all stop" stop_cluster
finish
