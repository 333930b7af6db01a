#!/bin/sh
#
# Measures what reacting to changes costs: the memory of idle watchers, the
# delay from a write to its event on another node, and the speed of writes that
# nobody watches, relative to the last release without events.
#
# Usage: tests/bench/run_watch.sh [-b BUILD] [-d DIRECTORY] [-e EVENTS]
#                                 [-n TURNS]
#   -b  build directory, already compiled (default: build)
#   -d  directory on the disk to measure (default: $TMPDIR or /tmp)
#   -e  number of events for each delay (default: 400)
#   -n  turns of each cluster for each write speed (default: 21)

top=$(cd "$(dirname "$0")/../.." && pwd)
build=$top/build
events=400
turns=21
while getopts b:d:e:n: option; do
	case $option in
	b) build=$(cd "$OPTARG" && pwd) || exit 2 ;;
	d) TMPDIR=$OPTARG && export TMPDIR ;;
	e) events=$OPTARG ;;
	n) turns=$OPTARG ;;
	*) exit 2 ;;
	esac
done

# shellcheck source=tests/bench/lib.sh
. "$top/tests/bench/lib.sh"
# shellcheck source=tests/integration/lib/cluster_lib.sh
. "$top/tests/integration/lib/cluster_lib.sh"
NODE_OPTIONS= # Measure the default configuration.
bench=$build/tests/bench/bench_watch
release=55ae1f3
release_dir=$build/releases/$release-bench
turn_ms=250

# Prints the options of $build that affect the speed, for meson setup.
build_options() {
	meson introspect --buildoptions "$build" | python3 -c 'import json, sys
for option in json.load(sys.stdin):
    if option["name"] in ("optimization", "debug", "b_lto", "b_ndebug", "b_sanitize"):
        print("-D" + "{name}={value}".format(**option).lower())'
}

# check_leaders: nodes 1 and 4 lead from the start, unless there is an election.
check_leaders() {
	{ node_is 1 leader && node_is 4 leader; } || fail "a leader has changed"
}

print_memory() {
	kib=$("$bench" idle 1000 "$WORK/m3" "$(pid_of 3)" 2>"$OUTPUT") ||
		fail "the watchers fail"
	printf '\n1000 idle watchers take %s KiB\n' "$kib"
}

# turn I OPERATION THREADS: prints node I's operations per second, in new
# directories. The kernel serialises changes within a directory.
turn() (
	operation=$2 threads=$3
	dir=$(mktemp -d "$WORK/m$1/XXXXXX") || exit 1
	set --
	for thread in $(seq "$threads"); do
		mkdir "$dir/$thread" && printf '%0100d' 0 >"$dir/$thread/key" || exit 1
		set -- "$@" "$dir/$thread/key"
	done
	result=$("$build/tests/bench/bench_mount" "$operation" "$turn_ms" "$@") &&
		echo "$result" | cut -d ' ' -f 2
)

# quantile COLUMN PERCENT: of the turns.
quantile() {
	cut -d ' ' -f "$1" "$WORK/turns" | sort -g |
		sed -n "$(((turns - 1) * $2 / 100 + 1))p"
}

# print_speed I ROLE OPERATION THREADS: compares node I with node I + 3. The
# cluster that begins alternates.
print_speed() {
	: >"$WORK/turns"
	for count in $(seq "$turns"); do
		if [ $((count % 2)) = 0 ]; then
			new=$(turn "$1" "$3" "$4") && old=$(turn $(($1 + 3)) "$3" "$4")
		else
			old=$(turn $(($1 + 3)) "$3" "$4") && new=$(turn "$1" "$3" "$4")
		fi 2>"$OUTPUT" || fail "$3 cannot be measured"
		echo "$old $new" | awk '{ print $0, $2 / $1 }' >>"$WORK/turns"
	done
	check_leaders
	printf '%-10s %-8s %7d %9.0f %9.0f %6.3f %6.3f to %.3f\n' "$3" "$2" "$4" \
		"$(quantile 1 50)" "$(quantile 2 50)" "$(quantile 3 50)" \
		"$(quantile 3 25)" "$(quantile 3 75)"
}

# print_delay KIND I ROLE: writes on node I, and watches on node 3.
print_delay() {
	result=$("$bench" "$1" "$events" "$WORK/m$2" "$WORK/m3" 2>"$OUTPUT") ||
		fail "$1 cannot be measured"
	check_leaders
	printf '%-10s %-8s %7s %7s\n' "$1" "$3" "${result% *}" "${result#* }"
}

print_machine
# shellcheck disable=SC2046 # A list of words.
"$top/tests/compat/build_release.sh" "$release" "$release_dir" \
	$(build_options) >"$OUTPUT" 2>&1 || fail "the release cannot be built"
start_three 1 >"$OUTPUT" 2>&1 || fail "the cluster does not start"
daemon=$HUFFLERAFT
HUFFLERAFT=$release_dir/build/fs/huffleraft
start_three 4 >"$OUTPUT" 2>&1 || fail "the release does not start"
HUFFLERAFT=$daemon
print_memory

printf '\n%-10s %-8s %7s %9s %9s %6s %s\n' operation at threads "$release/s" \
	"this/s" ratio " quartiles"
for threads in 1 8; do
	print_speed 1 leader overwrite "$threads"
	for operation in overwrite create replace; do
		print_speed 2 follower "$operation" "$threads"
	done
done

printf '\n%-10s %-8s %7s %7s\n' events writer "p50 ms" "p99 ms"
print_delay watch 1 leader
print_delay watch 2 follower
stop_node_of 3 >"$OUTPUT" || fail "node 3 does not stop"
launch_node 3 -o inotify
node_serves 3 >"$OUTPUT" 2>&1 || fail "node 3 does not start"
print_delay inotify 1 leader
print_delay inotify 2 follower
stop_cluster >"$OUTPUT" || fail "the clusters do not stop"
