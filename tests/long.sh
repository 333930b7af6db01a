#!/usr/bin/env bash
#
# Runs every test, including the slow and the randomised ones: all suites,
# Debian's kernels, new simulator seeds, sanitizers, a clang build and some
# fuzzing. This takes about four hours on two cores.
#
# It prints like tests/run.sh, and all other output goes to build/long.log. The
# exit status is non-zero if anything failed. A failed installation or build
# counts as one failure, and the run continues. A test that cannot run here (no
# /dev/fuse) also fails.
#
# Usage: tests/run.sh --long [FUZZ_SECONDS]
#   FUZZ_SECONDS  the total time for fuzzing (default: 60)

set -euo pipefail

top=$(cd "$(dirname "$0")/.." && pwd)
cd "$top"
export CI=true
FUZZ_SECONDS=${1:-60}

# Quick integration tests to repeat under a sanitizer: ASan for those that parse
# input, TSan for those that keep many threads busy. Tests that preload a
# library cannot run under a sanitizer. Under TSan, `cluster` fails because a
# node that has just rejoined takes more than the allowed 3 s for a read.
ASAN_TESTS=(
	backup bootstrap_expect cache_names cluster crash crud embed embedded_node
	encryption expiry export failover history huffctl_cluster huffctl_put
	huffctl_watch inotify learner leases lock_list metrics old_members port
	recover rotation reload snapshot_file stale status txn watch write_forms
)
TSAN_TESTS=(
	bootstrap_expect cache_names cluster_version_0.1.0 crash embedded_node
	expiry failover history inotify inotify_cache leases metrics orphan read_view
	rename reload restart rotation snapshot_file stale transfers txn watch
)

status=0
logs=()
failed=()

mkdir -p build
echo "The full output is in $top/build/long.log."
exec 3>&1 >build/long.log 2>&1

heading() {
	echo "==== $1 ($SECONDS s)"
	echo "$1... ($SECONDS s)" >&3
}

# Prints the totals, also if the script exits unexpectedly.
finish() {
	[ "$?" = 0 ] || fail "the run itself"
	trap - EXIT
	tests/lib/count_tests.py "${failed[@]}" "${logs[@]}" >&3 2>&3 || status=1
	exit "$status"
}
trap finish EXIT

fail() {
	failed+=(-f "$1")
	status=1
}

# configure BUILD OPTION...: configures and builds, or records a failure.
configure() {
	local build=$1
	shift
	if ! tests/lib/configure.sh "$build" -Dwerror=true "$@" ||
		! meson compile -C "$build"; then
		fail "building in $build"
		return 1
	fi
}

# run BUILD NAME ARGUMENT...: runs the selected tests and logs them as NAME.
run() {
	local build=$1 name=$2
	shift 2
	rm -f "$build/meson-logs/$name.json"
	meson test -C "$build" --no-rebuild --print-errorlogs \
		--logbase "$name" "$@" 3>&- || status=1
	logs+=("$build/meson-logs/$name.json")
}

.ci/install long || fail "installing dependencies"

heading "gcc: all tests"
if configure build; then
	run build all --no-suite tidy --no-suite seeds
	heading "gcc: new seeds"
	run build seeds --suite seeds
fi

heading "clang, address and undefined behaviour"
if CC=clang configure build-asan -Db_sanitize=address,undefined; then
	run build-asan unit --suite unit
	run build-asan integration "${ASAN_TESTS[@]}"
fi

heading "gcc, threads"
if configure build-tsan -Db_sanitize=thread; then
	run build-tsan unit --suite unit
	run build-tsan integration "${TSAN_TESTS[@]}"
fi

heading "clang"
if CC=clang configure build-clang; then
	run build-clang unit --suite unit
	run build-clang tidy --suite tidy
fi

heading "clang, fuzzing"
tests/fuzz/run.sh -b "$FUZZ_SECONDS" || fail "fuzzing"
