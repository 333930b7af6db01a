#!/bin/sh
#
# Benchmarks a cluster whose commits need a voter behind a slow link. Reports
# the bytes on the link, with all headers, for each byte written, and the time
# against that of the bare data on the link. It needs root.
#
# Usage: tests/bench/run_slow_link.sh [BUILD [MEBIBYTES]]
#   BUILD      build directory, already compiled (default: build)
#   MEBIBYTES  how much the voter has to catch up (default: 60)

top=$(cd "$(dirname "$0")/../.." && pwd)
build=$(cd "${1:-$top/build}" && pwd) || exit 2
mebibytes=${2:-60}

. "$top/tests/bench/lib.sh"
. "$top/tests/integration/lib/cluster_lib.sh"
. "$top/tests/integration/lib/net_lib.sh"
. "$top/tests/integration/lib/slow_link_lib.sh"
WAIT_LIMIT=$((60 + mebibytes))
POLL_PERIOD=0.1
# With the default, 2 Mbit/s sometimes causes an election.
NODE_OPTIONS="$NODE_OPTIONS --election-timeout 3s"

# print_row WORK MBIT MEBIBYTES COMMAND...
print_row() {
	row="$1 $2 $3"
	set_rate "$2" || fail "the rate cannot be limited"
	shift 3
	measure "$@" >"$OUTPUT" 2>&1 || fail "$row: failed after $TOOK_MS ms"
	echo "$row $SENT_BYTES $TOOK_MS" | awk '{
		bytes = $3 * 1048576
		printf "%-8s %6d %4d %13.2f %8.1f %10.2f\n", $1, $2, $3,
			$4 / bytes, $5 / 1000, $5 / (bytes * 8 / $2 / 1000)
	}'
}

need_net 3
print_machine
echo "work     Mbit/s  MiB  sent/written  seconds  time/link"
{ start_far_cluster && depend_on_link; } >"$OUTPUT" ||
	fail "the cluster does not start"
for rate in 50 20 2; do
	print_row copy "$rate" 4 copy_to 1 4
done
{ start_far_cluster && fall_behind "$mebibytes"; } >"$OUTPUT" ||
	fail "cannot fill the database"
print_row catch-up 20 "$mebibytes" catch_up
stop_cluster >"$OUTPUT" || fail "the cluster does not stop"
