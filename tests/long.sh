#!/usr/bin/env bash
#
# The tests that are slow, or that look for what nobody has thought of yet: all
# suites, Debian's own kernels, new seeds of the simulation, sanitizers, clang, and
# some fuzzing of the decoders. About two hours on two cores.
# The last line is "N passed, N failed"; the exit status is not 0 if anything
# failed. What cannot be installed or built is one failure, and the rest goes on.
#
# Usage: tests/run.sh --long [FUZZ_SECONDS]    how long decoders are fuzzed, in all
#
# Whatever cannot be tried here (no /dev/fuse) is a failure, see CI below.

set -euo pipefail

top=$(cd "$(dirname "$0")/.." && pwd)
cd "$top"
export CI=true
FUZZ_SECONDS=${1:-60}

# Stories that are worth it with a daemon of sanitizers, and quick: what reads
# bytes with the one, what many threads do with the other. Those that preload a
# library of their own cannot be run with it.
# cluster is not for threads yet: a node that has just joined again is then so
# slow that a read there does not come back within its 3 s.
ASAN_STORIES=(cluster crash crud failover port status write_forms)
TSAN_STORIES=(crash failover orphan rename restart snapshot_read)

status=0
logs=()
failed=()

say() {
	printf '\n==== %s (%d s)\n' "$1" "$SECONDS"
}

# Also if it ends in a way that nobody thought of.
finish() {
	[ "$?" = 0 ] || fail "the run itself"
	trap - EXIT
	say "all"
	tests/lib/count_tests.py "${failed[@]}" "${logs[@]}" || status=1
	exit "$status"
}
trap finish EXIT

fail() {
	failed+=(-f "$1")
	status=1
}

# configure BUILD OPTION...: false if it cannot be built.
configure() {
	local build=$1
	shift
	if ! tests/lib/configure.sh "$build" -Dwerror=true "$@" ||
		! meson compile -C "$build"; then
		fail "building in $build"
		return 1
	fi
}

# run BUILD NAME ARGUMENT...: the tests that the arguments select.
run() {
	local build=$1 name=$2
	shift 2
	rm -f "$build/meson-logs/$name.json"
	meson test -C "$build" --no-rebuild --print-errorlogs \
		--logbase "$name" "$@" || status=1
	logs+=("$build/meson-logs/$name.json")
}

.ci/install long || fail "installing what is needed"

say "gcc: all tests"
if configure build; then
	run build all --no-suite tidy --no-suite seeds
	say "gcc: new seeds"
	run build seeds --suite seeds
fi

say "clang, address and undefined behaviour"
if CC=clang configure build-asan -Db_sanitize=address,undefined; then
	run build-asan unit --suite unit
	run build-asan stories "${ASAN_STORIES[@]}"
fi

say "gcc, threads"
if configure build-tsan -Db_sanitize=thread; then
	run build-tsan unit --suite unit
	run build-tsan stories "${TSAN_STORIES[@]}"
fi

say "clang"
if CC=clang configure build-clang; then
	run build-clang unit --suite unit
	run build-clang tidy --suite tidy
fi

say "clang, fuzzing"
tests/fuzz/run.sh -b "$FUZZ_SECONDS" || fail "fuzzing"
