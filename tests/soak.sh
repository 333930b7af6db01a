#!/usr/bin/env bash
#
# What a cluster must withstand, for long: builds, and runs the stories of
# tests/integration that make faults with more rounds than meson test does. Prints the
# seed of each row; the last line is "N passed, N failed".
#
# Usage: tests/soak.sh [ROW...] [--rounds N] [--seed S] [--nodes N] [--keep DIR]
#
#   crash      kill -9 of one node, a majority, all, and of clients
#   pause      SIGSTOP for up to a minute
#   network    partitions: split, leader alone, one way, bridge, flapping
#   stop       a node that is stopped, soon after its start, or killed
#   all        of these, one after the other at random
#   single     kill -9 of a node that is alone
#   partition  what each side of a partition says
#   broken     a disk that fails
#   hung       a disk that does not answer
#   full       a disk that is full
#   rot        damaged files
#   port       strangers at the port
#
# Without a ROW: all of them. --keep: where the history, the journal and the
# logs of a failure are copied to. BUILD=DIR builds elsewhere than in build/.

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
story=
work=$(mktemp -d)

# A story cleans up by itself when it is told to end.
finish() {
	local status=$?
	trap - EXIT
	trap '' INT TERM HUP
	if [ -n "$story" ]; then
		kill -TERM "$story" 2>/dev/null || true
		wait "$story" || true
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
export HUFFCTL=$build/cluster/huffctl HUFFLERAFT=$build/fs/huffleraft
export TOOLS=$build/tests/tools
export CI=true # What cannot be tried has not passed.

# tell STORY ARGUMENT...: runs it, and counts what it says.
tell() {
	local status=0 good bad
	"$top/tests/integration/faults/$1.sh" "${@:2}" >"$work/said" 2>&1 &
	story=$!
	wait "$story" || status=$?
	story=
	good=$(grep -c '^ok ' "$work/said" || true)
	bad=$(grep -c '^not ok ' "$work/said" || true)
	[ "$status" = 0 ] || [ "$bad" != 0 ] || bad=1
	passed=$((passed + good))
	failed=$((failed + bad))
	grep -v '^ok ' "$work/said" || true
	echo "$1 ${*:2}: $good passed, $bad failed"
	[ "$bad" = 0 ]
}

# again STORY [seeds]: one that has no rounds of its own, each time with a seed
# of its own if it takes one. It ends when it has failed.
again() {
	local i
	for ((i = 0; i < n; i++)); do
		tell "$1" ${2:+"$((seed + i))"} || break
	done
}

doing=
for row in "${rows[@]}"; do
	n=${rounds:-${ROUNDS[$row]}}
	echo "==== $row: $n rounds, seed $seed ($SECONDS s)"
	export STORY_LIMIT=$((600 + n * 60))
	case $row in
	pause) PAUSE_MAX=600 STORY_LIMIT=$((600 + n * 120)) \
		tell chaos pause "$n" "$nodes" "$seed" ;;
	crash | network | stop | all) tell chaos "$row" "$n" "$nodes" "$seed" ;;
	single) tell crash "$n" "$seed" ;;
	partition) tell partition "$n" ;;
	broken) tell broken_disk "$n" ;;
	hung) again hung_disk ;;
	full) again full_disk ;;
	rot)
		again corrupt seeds
		tell corruption_matrix --full --seed "$seed" --rounds "$n"
		;;
	port) again port ;;
	esac || true # It is counted.
done
