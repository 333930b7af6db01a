#!/usr/bin/env bash
#
# Soak test: builds, then runs the tests of tests/integration/faults with many
# more rounds than meson test uses. Prints the seed of each row. The last line
# is "N passed, N failed".
#
# Usage: tests/soak.sh [ROW...] [--rounds N] [--seed S] [--nodes N] [--keep DIR]
#
#   crash      kill -9 of one node, a majority, all nodes, and clients
#   pause      SIGSTOP for up to a minute
#   network    partitions: split, isolated leader, one way, bridge, flapping
#   stop       a node is stopped, also soon after its start, or killed
#   all        the four rows above, mixed at random
#   single     kill -9 of the node of a one-node cluster
#   partition  the results of calls on each side of a partition
#   broken     a disk that returns errors
#   hung       a disk that hangs
#   full       a full disk
#   rot        corrupt files
#   port       invalid connections to the cluster port
#
# Without a ROW, all rows run. After a failure, --keep copies the history, the
# journal and the logs to DIR. BUILD=DIR builds in DIR instead of build/.
# --nodes and --keep apply to the first five rows.

set -euo pipefail

top=$(cd "$(dirname "$0")/.." && pwd)
build=$(realpath -m "${BUILD:-$top/build}")

ROWS=(crash pause network stop all single partition broken hung full rot port)
declare -A ROUNDS=([crash]=1200 [pause]=500 [network]=1000 [stop]=1000
	[all]=1000 [single]=1000 [partition]=50 [broken]=200 [hung]=20 [full]=20
	[rot]=20 [port]=20)

rows=()
rounds=
seed=$((RANDOM * 32768 + RANDOM + 1))
nodes=3
doing="the arguments"
passed=0
failed=0
test_pid=
work=$(mktemp -d)

# Prints the totals. A running test cleans up after itself on SIGTERM.
finish() {
	local status=$?
	trap - EXIT
	trap '' INT TERM HUP
	if [ -n "$test_pid" ]; then
		kill -TERM "$test_pid" 2>/dev/null || true
		wait "$test_pid" || true
	fi
	rm -rf "$work"
	if [ -n "$doing" ]; then
		echo "==== FAILED: $doing"
		failed=$((failed + 1))
	fi
	echo "$passed passed, $failed failed"
	[ "$status" = 0 ] && [ "$failed" = 0 ] && [ "$passed" != 0 ] || exit 1
	exit 0
}
trap finish EXIT
trap 'exit 1' INT TERM HUP

is_number() {
	[[ ${1:-} =~ ^[1-9][0-9]{0,8}$ ]]
}

while [ $# -gt 0 ]; do
	case $1 in
	--rounds) is_number "${2:-}" && rounds=$2 && shift ;;
	--seed) is_number "${2:-}" && seed=$2 && shift ;;
	--nodes) is_number "${2:-}" && nodes=$2 && shift ;;
	--keep) KEEP=$(realpath "${2:-}") && export KEEP && shift ;;
	*) [ -n "${ROUNDS[$1]:-}" ] && rows+=("$1") ;;
	esac || exit 2
	shift
done
[ ${#rows[@]} -gt 0 ] || rows=("${ROWS[@]}")

doing="building"
"$top/tests/lib/configure.sh" "$build"
meson compile -C "$build"
export HUFFCTL=$build/fs/huffctl HUFFLERAFT=$build/fs/huffleraft
export TOOLS=$build/tests/tools
export STRICT_TESTS=true # A test that cannot run counts as failed.

# run_test TEST ARGUMENT...: runs the test and adds its results to the totals.
run_test() {
	local status=0 good bad
	"$top/tests/integration/faults/$1.sh" "${@:2}" >"$work/output" 2>&1 &
	test_pid=$!
	wait "$test_pid" || status=$?
	test_pid=
	good=$(grep -c '^ok ' "$work/output" || true)
	bad=$(grep -c '^not ok ' "$work/output" || true)
	[ "$status" = 0 ] || [ "$bad" != 0 ] || bad=1
	passed=$((passed + good))
	failed=$((failed + bad))
	grep -v '^ok ' "$work/output" || true
	echo "$1 ${*:2}: $good passed, $bad failed"
	[ "$bad" = 0 ]
}

# repeat_test TEST [seeds]: repeats a test that has no rounds of its own, until
# its first failure. With "seeds", each run gets a new seed.
repeat_test() {
	local i
	for ((i = 0; i < n; i++)); do
		run_test "$1" ${2:+"$((seed + i))"} || break
	done
}

doing=
for row in "${rows[@]}"; do
	n=${rounds:-${ROUNDS[$row]}}
	echo "==== $row: $n rounds, seed $seed ($SECONDS s)"
	export TEST_TIMEOUT=$((600 + n * 60))
	case $row in
	pause) PAUSE_MAX=600 TEST_TIMEOUT=$((600 + n * 120)) \
		run_test chaos pause "$n" "$nodes" "$seed" ;;
	crash | network | stop | all)
		run_test chaos "$row" "$n" "$nodes" "$seed"
		;;
	single) run_test crash "$n" "$seed" ;;
	partition) run_test partition "$n" ;;
	broken) run_test broken_disk "$n" ;;
	hung) repeat_test hung_disk ;;
	full) repeat_test full_disk ;;
	rot)
		repeat_test corrupt seeds
		run_test corruption_matrix --full --seed "$seed" --rounds "$n"
		;;
	port) repeat_test port ;;
	esac || true # run_test has counted the failure.
done
