#!/bin/sh
#
# Measures commands and system calls in a much used store beside a new one, each at
# a follower of three members. Prints a table, and what breaks the rules in aged.py.
#
# Usage: tests/bench/run_aged.sh [BUILD [ROUNDS [AGES [ROWS]]]]
#   ROUNDS  the figures are their medians (default: 9)
#   AGES    the numbers of jobs, versions and expired keys (default: 20000,200000)
#   ROWS    a regular expression that selects rows by their titles
#
# It needs root. The data is below $TMPDIR.

top=$(cd "$(dirname "$0")/../.." && pwd)
build=$(cd "${1:-$top/build}" && pwd) || exit 2
. "$top/tests/bench/lib.sh"
. "$top/tests/integration/lib/cluster_lib.sh"
NODE_OPTIONS="-o allow_other" # The default timeouts decide whether a lock is lost.

[ "$(id -u)" = 0 ] || skip_all "acting as another user needs root"
chmod 755 "$WORK"
cp "$build/fs/huffctl" "$WORK" # The user may be unable to reach the build.
{ start_three 1 && start_three 4; } >"$OUTPUT" 2>&1 || fail "the clusters do not start"
print_machine
PATH=$WORK:$PATH PYTHONPATH=$top/tests/integration/lib python3 -B "$top/tests/bench/aged.py" \
	"$WORK/m2" "$WORK/m5" "${2:-9}" "${3:-20000,200000}" "${4:-}" || exit 1
stop_cluster >"$OUTPUT" 2>&1 || fail "the nodes have not stopped"
