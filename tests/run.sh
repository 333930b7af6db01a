#!/usr/bin/env bash
#
# Installs what is needed, builds, and runs the tests that are quick and never
# fail by chance. Can be run again at any time; builds only what changed. The last
# line is "N passed, N failed", also if it does not come to the tests.
#
# Usage: tests/run.sh [SUITE...]   of: lint, unit, sim, shell, asan (unit once more,
#                                  with sanitizers), fuzz (of unit)
#                                  (default: the first four)
#        tests/run.sh --long       all of them and more, for about two hours
#
# BUILD=DIR builds elsewhere than in build/. CI=true: what is skipped has failed.

set -euo pipefail

top=$(cd "$(dirname "$0")/.." && pwd)
if [ "${1:-}" = --long ]; then
	shift
	exec "$top/tests/long.sh" "$@"
fi

build=${BUILD:-$top/build}
[ $# -gt 0 ] || set -- lint unit sim shell
suites=()
asan=
for suite; do
	if [ "$suite" = asan ]; then
		asan=$build-asan
	else
		suites+=(--suite "$suite")
	fi
done

# Whatever ends it before the tests are counted.
give_up() {
	echo "==== FAILED: $doing"
	echo "0 passed, 1 failed"
	exit 1
}
trap give_up EXIT

doing="installing what is needed"
"$top/.ci/install" tests
doing="building"
configure=$top/tests/lib/configure.sh
"$configure" "$build" -Dwerror=true
meson compile -C "$build"
if [ -n "$asan" ]; then
	# By clang, which also knows who may call what on which thread
	# (store/base/thread.h).
	CC=clang "$configure" "$asan" -Dwerror=true \
		-Db_sanitize=address,undefined -Doptimization=1
	meson compile -C "$asan" unit-programs
fi

doing="running the tests"
# What malloc(3) gives is filled with this, not with another number each time.
export MALLOC_PERTURB_=85
status=0
logs=()

# run BUILD ARGUMENT...: the tests that the arguments select.
run() {
	local log=$1/meson-logs/testlog.json
	rm -f "$log" # Of a run before this one.
	logs+=("$log")
	# Many tests spend part of their time waiting.
	meson test -C "$1" --no-rebuild --print-errorlogs \
		--num-processes $(($(nproc) + 1)) "${@:2}" || status=1
}

[ ${#suites[@]} = 0 ] || run "$build" "${suites[@]}"
[ -z "$asan" ] || run "$asan" --suite unit
trap - EXIT
"$top/tests/lib/count_tests.py" "${logs[@]}" || status=1
exit "$status"
