#!/usr/bin/env bash
#
# Installs the dependencies, builds, and runs deterministic tests.
# Repeated runs rebuild only what changed. It prints its progress, a line for each
# suite and the failures; all other output goes to a log in build/. The last line is
# always "N passed, N failed", even if the installation or the build fails, with
# ", N skipped" added if some tests cannot run here.
#
# Usage: tests/run.sh            the suite core, in a few minutes (also: --fast)
#        tests/run.sh --all      all quick tests: the suites lint, unit, sim and shell
#        tests/run.sh SUITE...   these suites
#        tests/run.sh --long     also the slow tests; see tests/long.sh
#
# A SUITE is lint, unit, sim, shell (the integration tests), core (unit, sim and the
# basic tests of shell), extra (the rest of shell), guarantees (real nodes under
# faults), asan (the unit tests under sanitizers) or fuzz (the unit tests that replay
# the fuzz corpus).
#
# Without GCC 16 or a library, the tests run in a Debian 14: see packaging/fallback.sh.
#
# BUILD=DIR builds in DIR instead of build/. STRICT_TESTS=true counts skipped tests
# as failed, and makes warnings errors. See docs/internals/testing.md.

set -euo pipefail

top=$(cd "$(dirname "$0")/.." && pwd)
if [ "${1:-}" = --long ]; then
	shift
	exec "$top/tests/long.sh" "$@"
fi

build=${BUILD:-$top/build}
suites=()
asan=
label= # Each choice of suites has its own logs.
for suite in "${@:---fast}"; do
	case $suite in
	--fast) suites+=(--suite core) ;;
	--all) suites+=(--suite lint --suite unit --suite sim --suite shell) ;;
	asan) asan=$build-asan ;;
	-* | *[!a-z0-9-]*)
		echo "usage: $0 [--all | SUITE... | --long [PART...]]" >&2
		exit 2
		;;
	*) suites+=(--suite "$suite") ;;
	esac
	[[ $suite = --* ]] || label+=-$suite
done

mkdir -p "$build"
output=$build/tests$label.log
echo "The full output is in $output."
exec 3>&1 >"$output" 2>&1

begin() {
	doing=$1
	echo "$doing..." >&3
}

# Reports an exit before the tests are counted as one failure.
give_up() {
	echo "==== FAILED: $doing"
	tail -n 60 "$output"
	echo "0 passed, 1 failed"
	exit 1
} >&3
trap give_up EXIT

begin "installing dependencies"
group=tests
if [ -n "$asan" ] || [ "${STRICT_TESTS:-}" = true ]; then
	group=lint
fi
"$top/.ci/install" "$group" >&3 || {
	[ $? = 3 ] || exit
	"$top/packaging/fallback.sh" explain >&3
	begin "preparing Debian 14"
	status=0
	"$top/packaging/fallback.sh" test "$@" 3>&- | tee "$build/fallback.log" >&3 || status=1
	if tail -n 1 "$build/fallback.log" | grep -q '^[0-9]* passed, '; then
		trap - EXIT
	fi
	exit "$status"
}
obstacle=$("$top/tests/lib/mount_obstacle.sh")
[ -z "$obstacle" ] || echo "The tests that mount cannot run, because $obstacle." >&3
begin "building"
configure=$top/tests/lib/configure.sh
progress=$top/tests/lib/progress.sh
"$configure" "$build"
meson compile -C "$build" | "$progress"
if [ -n "$asan" ]; then
	# Use clang, which also checks the thread annotations of
	# store/base/thread.h.
	CC=clang-22 "$configure" "$asan" -Db_sanitize=address,undefined -Doptimization=1
	meson compile -C "$asan" unit-programs | "$progress"
fi

begin "running the tests"
# Fill allocated memory with a fixed byte; meson would choose a random one.
export MALLOC_PERTURB_=85
# The tests start Python very often. Prefer the system's to that of a version
# manager, which can take several times as long to start.
if [ -x /usr/bin/python3 ]; then
	mkdir -p "$build/python"
	ln -sf /usr/bin/python3 "$build/python"
	PATH=$(realpath "$build/python"):$PATH
fi
status=0
logs=()
log_name=testlog$label wrapper=()
if [ ! -e /proc/self ]; then
	wrapper=(--wrapper "$top/tests/lib/without_proc.sh")
	log_name+=-without_proc.sh # As meson names it.
fi

# run BUILD ARGUMENT...: runs the tests that the arguments select.
run() {
	local log=$1/meson-logs/$log_name.json
	rm -f "$log" # Do not count the results of an earlier run.
	logs+=("$log")
	# Many tests spend most of their time waiting.
	meson test -C "$1" --no-rebuild --print-errorlogs --logbase "testlog$label" "${wrapper[@]}" \
		--num-processes $((2 * $(nproc) + 1)) "${@:2}" 3>&- | "$progress" || status=1
}

[ ${#suites[@]} = 0 ] || run "$build" "${suites[@]}"
[ -z "$asan" ] || run "$asan" --suite unit
trap - EXIT
note=
[ $# != 0 ] || note="More tests: tests/run.sh --all (all quick tests), tests/run.sh --long (the slow ones)."
"$top/tests/lib/count_tests.py" --note "$note" "${logs[@]}" >&3 2>&3 || status=1
exit "$status"
