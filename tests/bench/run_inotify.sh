#!/bin/bash
#
# Measures what --inotify costs for files that no program watches. Two clusters
# of three nodes with TLS, one without the option and one with it, take turns.
# The requests of the helper process are counted by its context switches.
#
# Usage: tests/bench/run_inotify.sh [BUILD [ROUNDS [FILES]]]
#   ROUNDS  the ratios are their medians (default: 15)
#   FILES   in the import that precedes a watched event (default: 5000)
#
# The data is below $TMPDIR.

top=$(cd "$(dirname "$0")/../.." && pwd)
build=$(cd "${1:-$top/build}" && pwd) || exit 2
rounds=${2:-15}
files=${3:-5000}
. "$top/tests/bench/lib.sh"
. "$top/tests/integration/lib/cluster_lib.sh"

# used_ns FIRST: prints the processor time of three daemons and their helpers.
used_ns() {
	for node in $(seq "$1" $(($1 + 2))); do
		for pid in $(pid_of "$node") $(pgrep -P "$(pid_of "$node")"); do
			cat "/proc/$pid/task/"*/schedstat
		done
	done | awk '{ ns += $1 } END { printf "%.0f", ns }'
}

# cost_ns FIRST OPERATION: prints that time for one operation at a follower.
cost_ns() {
	before=$(used_ns "$1")
	result=$("$build/tests/bench/bench_mount" "$2" 500 "$WORK/m$(($1 + 1))/key") &&
		echo $((($(used_ns "$1") - before) / ${result%% *}))
}

print_cost() {
	for _ in $(seq "$rounds"); do
		{ off=$(cost_ns 1 "$1") && on=$(cost_ns 4 "$1"); } || fail "$1 fails"
		echo "$((100 * on / off)) % of the processor time without inotify"
	done >"$WORK/ratios"
	echo "$1: $(sort -n "$WORK/ratios" | sed -n "$(((rounds + 1) / 2))p")"
}

import() {
	"$build/fs/huffctl" import "$WORK/many" "$WORK/m5/many" >"$OUTPUT" 2>&1 ||
		fail "the import fails"
}

# The helper sleeps or is preempted about once for each request.
helper_switches() {
	awk '/ctxt_switches/ { n += $2 } END { print n }' \
		"/proc/$(pgrep -x -P "$(pid_of 6)" huffle-inotify)/status"
}

raise_event() {
	{ mkdir "$WORK/m5/watched/$1" && poll grep -q "$1" "$WORK/events"; } ||
		fail "the event does not arrive"
}

print_backlog() {
	python3 "$top/tests/integration/lib/import_trees.py" many "$WORK/many" "$files"
	import
	mkdir "$WORK/m5/watched"
	inotifywait -m -e create "$WORK/m6/watched" >"$WORK/events" 2>&1 &
	track_pid "$!"
	poll grep -qs established "$WORK/events" || fail "inotifywait does not start"
	raise_event first
	ls -lR "$WORK/m6" >/dev/null
	find "$WORK/many" -type f -exec truncate -s +1 {} +
	before=$(helper_switches)
	import
	raise_event second
	echo "$files changed files and a watched event: $(($(helper_switches) - before)) requests"
	kill "$!"
}

(umask 077 && head -c 32 /dev/urandom | base64 >"$WORK/token")
NODE_OPTIONS="--cluster-token-file $WORK/token"
{ start_three 1 --inotify=false && start_three 4 --inotify; } >"$OUTPUT" 2>&1 || fail "a cluster has not started"
printf '%0100d' 0 | tee "$WORK/m2/key" >"$WORK/m5/key"
ls -l "$WORK"/m[1-6] >/dev/null
print_machine
print_cost overwrite
print_cost read
print_backlog
not grep inotify-everywhere "$WORK"/n*.log >"$OUTPUT" || fail "all files have counted as watched"
stop_cluster >"$OUTPUT" 2>&1 || fail "a node has not stopped"
