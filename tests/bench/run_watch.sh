#!/bin/sh
#
# Measures what reacting to changes costs: the memory of idle watchers, and the
# delay from the return of a write to its event on another node. The overwrites are
# 20 ms apart. An event that arrives before the write returns counts as 0.
#
# Usage: tests/bench/run_watch.sh [-b BUILD] [-d DIRECTORY] [-e EVENTS]
#   -b  build directory, already compiled (default: build)
#   -d  directory on the disk to measure (default: $TMPDIR or /tmp)
#   -e  number of events for each delay (default: 400)

top=$(cd "$(dirname "$0")/../.." && pwd)
build=$top/build
events=400
while getopts b:d:e: option; do
	case $option in
	b) build=$(cd "$OPTARG" && pwd) || exit 2 ;;
	d) TMPDIR=$OPTARG && export TMPDIR ;;
	e) events=$OPTARG ;;
	*) exit 2 ;;
	esac
done

. "$top/tests/bench/lib.sh"
. "$top/tests/integration/lib/cluster_lib.sh"
NODE_OPTIONS= # Measure the default timeouts.
bench=$build/tests/bench/bench_watch

print_memory() {
	kib=$("$bench" idle 1000 "$WORK/m3" "$(pid_of 3)" 2>"$OUTPUT") ||
		fail "the watchers fail"
	printf '\n1000 idle watchers take %s KiB\n' "$kib"
}

# print_delay KIND I ROLE: writes on node I, and watches on node 3.
print_delay() {
	result=$("$bench" "$1" "$events" "$WORK/m$2" "$WORK/m3" 2>"$OUTPUT") ||
		fail "$1 cannot be measured"
	node_is 1 leader || fail "the leader has changed"
	printf '%-10s %-8s %7s %7s\n' "$1" "$3" "${result% *}" "${result#* }"
}

print_machine
start_three 1 >"$OUTPUT" 2>&1 || fail "the cluster does not start"
print_memory

printf '\n%-10s %-8s %7s %7s\n' events writer "p50 ms" "p99 ms"
print_delay watch 1 leader
print_delay watch 2 follower
stop_node_of 3 >"$OUTPUT" || fail "node 3 does not stop"
launch_node 3 -o inotify
node_serves 3 >"$OUTPUT" 2>&1 || fail "node 3 does not start"
print_delay inotify 1 leader
print_delay inotify 2 follower
stop_cluster >"$OUTPUT" || fail "the cluster does not stop"
