#!/bin/sh
#
# Benchmarks a snapshot transfer to a node that has none of the data, while
# clients keep writing. Reports the transfer rate, the writers' throughput
# before and during the transfer, and peak memory.
#
# Usage: tests/bench/run_catchup.sh [-b BUILD] [-d DIRECTORY] [-m MEBIBYTES]
#                                   [-t SECONDS]
#   -b  build directory, already compiled (default: build)
#   -d  directory on the disk to measure (default: $TMPDIR or /tmp)
#   -m  amount of incompressible data in the database (default: 1024)
#   -t  how long the writers run; should cover the transfer (default: 15)

top=$(cd "$(dirname "$0")/../.." && pwd)
build=$top/build
mebibytes=1024
seconds=15
while getopts b:d:m:t: option; do
	case $option in
	b) build=$(cd "$OPTARG" && pwd) || exit 2 ;;
	d) TMPDIR=$OPTARG && export TMPDIR ;;
	m) mebibytes=$OPTARG ;;
	t) seconds=$OPTARG ;;
	*) exit 2 ;;
	esac
done

. "$top/tests/bench/lib.sh"
. "$top/tests/integration/lib/cluster_lib.sh"
NODE_OPTIONS= # Measure the default configuration.
WAIT_LIMIT=300 # Seconds. A large transfer is slow.

fill() {
	mkdir "$1" || return 1
	for i in $(seq "$mebibytes"); do
		head -c 1048576 /dev/urandom >"$1/$i" || return 1
	done
}

writers() {
	print_rates "$WORK/m$leader" overwrite 4
}
writing() {
	grep -qs '[1-9]' "$WORK/m$leader/bench/1/key"
}
sent() {
	grep -q "checkpoint-sent.*result=\"done\"" "$WORK/n$leader.log"
}

print_machine
start_cluster 3 >"$OUTPUT" || fail "the cluster does not start"
stop_node_of 3 >"$OUTPUT" || fail "node 3 does not stop"
leader=$(leader_number 1 2)
fill "$WORK/m$leader/data" >"$OUTPUT" 2>&1 || fail "cannot fill the database"
printf '\n# Before\n'
writers
printf '\n# During the transfer\n'
before=$(memory VmRSS "$leader")
writers >"$WORK/meanwhile" &
load=$!
track_pid "$load"
poll writing >"$OUTPUT" || fail "the writers did not start"
reset_peak "$leader"
clear_logs "$WORK/n$leader.log" # Ignore earlier transfers.
launch_node 3
poll sent >"$OUTPUT" || fail "no snapshot was sent"
wait "$load"
untrack_pid "$load"
cat "$WORK/meanwhile"
echo
echo "the sender: $before MiB before, at most $(memory VmHWM "$leader") MiB;" \
	"the receiver: at most $(memory VmHWM 3) MiB"
grep "checkpoint-sent.*done" "$WORK/n$leader.log" | tail -n 1 |
	awk '{ for (i = 1; i <= NF; i++) { split($i, w, "="); v[w[1]] = w[2] }
	printf "%d MiB in %.1f s: %.0f MB/s\n", v["bytes"] / 1048576,
		v["ms"] / 1000, v["bytes"] / v["ms"] / 1000 }'
stop_cluster >"$OUTPUT" || fail "the cluster does not stop"
