#!/usr/bin/env bash
#
# Builds the fuzz targets with libFuzzer, ASan and UBSan, and runs each one,
# starting from its corpus in tests/fuzz/corpus. The last line of output is
# "N passed, N failed". A failed target prints the path of the failing input.
#
# Usage: tests/fuzz/run.sh [-t SECONDS | -n RUNS] [-b SECONDS] [-j JOBS]
#                          [-s SEED] [-c DIR] [TARGET...]
#
# -t  time per target (default: 60)
# -n  number of inputs per target, instead of -t
# -b  time budget for all targets, excluding the build, instead of -t
# -j  targets to run in parallel (default: the number of processors)
# -s  random seed for all targets (default: a new one)
# -c  directory that keeps the corpus between runs (default: none)
#
# BUILD=DIR sets the build directory (default: build-fuzz). Failing inputs are
# saved in BUILD/found. To reproduce a failure, run BUILD/tests/fuzz/fuzz_TARGET
# with the input as its argument.

set -euo pipefail

top=$(cd "$(dirname "$0")/../.." && pwd)
build=$(realpath -m "${BUILD:-$top/build-fuzz}")
here=$top/tests/fuzz

MEMORY_MB=2048
INPUT_MAX=4096  # Bytes.
INPUT_SECONDS=20 # A slower input counts as a hang.

seconds=60
runs=-1
budget=
jobs=$(nproc)
seed=$((RANDOM * 32768 + RANDOM + 1))
kept=

give_up() {
	echo "==== FAILED: $1"
	echo "0 passed, 1 failed"
	exit 1
}

while getopts t:n:b:j:s:c: option; do
	[[ $option == c || $OPTARG =~ ^[1-9][0-9]*$ ]] ||
		give_up "-$option: not a number: $OPTARG"
	case $option in
	t) seconds=$OPTARG ;;
	n) runs=$OPTARG seconds=0 ;;
	b) budget=$OPTARG ;;
	j) jobs=$OPTARG ;;
	s) seed=$OPTARG ;;
	c) kept=$(realpath -m "$OPTARG") ;;
	*) give_up "usage" ;;
	esac
done
shift $((OPTIND - 1))

targets=("$@")
if [ ${#targets[@]} = 0 ]; then
	for file in "$here"/fuzz_*.c; do
		name=${file##*/fuzz_}
		targets+=("${name%.c}")
	done
fi
[ -z "$budget" ] || seconds=$((budget * jobs / ${#targets[@]}))
[ "$seconds" != 0 ] || [ "$runs" != -1 ] || seconds=1

CC=clang-22 "$top/tests/lib/configure.sh" "$build" -Db_sanitize=address,undefined \
	"-Dc_args=-fsanitize=fuzzer-no-link -fno-sanitize-recover=all" ||
	give_up "configuring"
meson compile -C "$build" "${targets[@]/#/fuzz_}" || give_up "building"

work=$(mktemp -d -p /dev/shm 2>/dev/null || mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir -p "$build/found"
export TMPDIR=$work
export CMOCKA_TEST_ABORT=1 # Make a failed fixture assertion a crash.
export ASAN_OPTIONS=detect_stack_use_after_return=1:quarantine_size_mb=16
export UBSAN_OPTIONS=print_stacktrace=1

# fuzz TARGET: runs it and writes its exit status to $work/TARGET.status.
fuzz() {
	local name=$1 corpus=${kept:-$work/corpus}/$1 status=0
	mkdir -p "$corpus"
	"$build/tests/fuzz/fuzz_$name" "$corpus" "$here/corpus/$name" \
		-seed="$seed" -runs="$runs" -max_total_time="$seconds" \
		-max_len="$INPUT_MAX" -timeout="$INPUT_SECONDS" \
		-rss_limit_mb="$MEMORY_MB" -print_final_stats=1 \
		-artifact_prefix="$build/found/$name-" \
		>"$work/$name.log" 2>&1 </dev/null || status=$?
	echo "$status" >"$work/$name.status"
}

echo "seed $seed, ${#targets[@]} targets, $jobs at a time"
for name in "${targets[@]}"; do
	while [ "$(jobs -pr | wc -l)" -ge "$jobs" ]; do
		wait -n || true # Results come from the status files.
	done
	fuzz "$name" &
done
wait

passed=0
failed=0
for name in "${targets[@]}"; do
	tried=$(sed -n 's/^stat::number_of_executed_units: //p' \
		"$work/$name.log")
	if [ "$(cat "$work/$name.status")" = 0 ] && [ "${tried:-0}" -gt 0 ]
	then
		echo "ok - $name: $tried runs"
		passed=$((passed + 1))
	else
		echo "not ok - $name: ${tried:-0} runs, seed $seed"
		grep -a -E 'check failed|ERROR:|SUMMARY|runtime error|Test unit' \
			"$work/$name.log" | sed 's/^/# /' || true
		tail -n 40 "$work/$name.log" | sed 's/^/    /'
		failed=$((failed + 1))
	fi
done
echo "$passed passed, $failed failed"
[ "$failed" = 0 ]
