#!/bin/sh
#
# Measures what the history costs: small writes beside a cluster without it, a
# read in the past as later changes add up, the longest write during pruning, and
# the bytes that overwrites write.
#
# Usage: tests/bench/run_history.sh [BUILD [ROUNDS [CHANGES]]]
#   ROUNDS   turns of one second for each figure (default: 9)
#   CHANGES  later changes for the second read (default: 100000)
#
# The data is below $TMPDIR.

top=$(cd "$(dirname "$0")/../.." && pwd)
build=$(cd "${1:-$top/build}" && pwd) || exit 2
rounds=${2:-9}
changes=${3:-100000}
. "$top/tests/bench/lib.sh"
. "$top/tests/integration/lib/cluster_lib.sh"
NODE_OPTIONS= # Measure the default configuration.
bench=$build/tests/bench/bench_mount
M=$WORK/m1
S=$WORK/m7 # A single node.

# measure FIELD OPERATION MILLISECONDS PATH: prints a figure of bench_mount.
measure() {
	"$bench" "$2" "$3" "$4" >"$WORK/result" 2>"$OUTPUT" || fail "$2 fails"
	cut -d ' ' -f "$1" "$WORK/result"
}

median() {
	sort -n "$1" | sed -n "$(((rounds + 1) / 2))p"
}

# compare THREADS: overwrites at a follower of each cluster, in turns.
compare() {
	for _ in $(seq "$rounds"); do
		for node in 2 5; do
			print_rates "$WORK/m$node" overwrite "$1" |
				awk '$1 == "overwrite" { print $3 }' >>"$WORK/rates.$node.$1"
		done
	done
	on=$(median "$WORK/rates.2.$1")
	off=$(median "$WORK/rates.5.$1")
	echo "overwrites with $1 threads: $on/s, or $((100 * on / off)) % of $off/s"
}

# print_read N: changes the file N more times, and reads it as it was before.
print_read() {
	while [ $(($(cat "$M/.revision") - before)) -lt "$1" ]; do
		measure 1 write $(($1 > 10 ? 1000 : 1)) "$M/file" >/dev/null
	done
	echo "a read after $1 changes: $(measure 3 read 2000 "$M/.rev/$before/file") ms"
}

written_bytes() {
	sed -n 's/^wchar: //p' "/proc/$(pid_of 7)/io"
}

# print_amplification [OPTION...]: makes twice CHANGES overwrites of 1,000 files,
# on a new node.
print_amplification() {
	rm -rf "$WORK/d7"
	{ launch_node 7 --bootstrap "$@" && node_becomes 7 leader; } >"$OUTPUT" 2>&1 ||
		fail "a single node does not start"
	python3 -c 'import os, sys
files = [os.open(f"{sys.argv[1]}/{i}", os.O_WRONLY | os.O_CREAT) for i in range(1000)]
for i in range(int(sys.argv[2])):
    os.pwrite(files[i % 1000], os.urandom(4096), 0)' "$S" $((2 * changes)) ||
	 fail "the files are not written"
	sleep $((changes / 10000)) # For compactions.
	echo "bytes written for each byte of 4 KiB overwrites, ${*:-by default}:" \
		"$(written_bytes | awk -v n="$changes" '{ printf "%.1f", $1 / (2 * n * 4096) }')"
}

seconds=1
start_three 1 >"$OUTPUT" 2>&1 || fail "the cluster does not start"
start_three 4 --history-retention 0 >"$OUTPUT" 2>&1 ||
	fail "the cluster without a history does not start"
print_machine
compare 1
compare 16

printf '%100s' '' >"$M/file"
before=$(cat "$M/.revision")
print_read 10
print_read "$changes"

echo "the longest write without pruning: $(measure 5 write 5000 "$M/file") ms"
bytes=$(status_field 1 history-bytes)
revision=$(cat "$M/.revision")
(sleep 1 && echo "$revision" >"$M/.ctl/forget") &
echo "the longest write while $((bytes >> 20)) MiB are pruned:" \
	"$(measure 5 write 5000 "$M/file") ms"
wait "$!" || fail "the history is not forgotten"
[ "$(status_field 1 history-revision)" = "$revision" ] || fail "it is not pruned"
stop_cluster >"$OUTPUT" 2>&1 || fail "a node has not stopped"

for option in --history-retention=0 --history-bytes=256M; do
	print_amplification "$option"
	stop_node_of 7 >"$OUTPUT" 2>&1 || fail "the node has not stopped"
done
print_amplification
stop_cluster >"$OUTPUT" 2>&1 || fail "the node has not stopped"
