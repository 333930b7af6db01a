#!/bin/sh
#
# Tests tests/run.sh, tests/long.sh and .ci/run. Whichever step fails, they must
# end with a line "N passed, N failed" that counts the failure, and with a
# non-zero status. They run in a tree without sources, with a fake meson that
# fails at the step that $BREAK names.
#
# Usage: runs.sh BUILD

. "$(dirname "$0")/lib.sh"

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

mkdir -p "$work/tree/.ci" "$work/tree/tests/lib" "$work/tree/tests/coverage" "$work/bin"
cp .ci/run "$work/tree/.ci"
cp tests/run.sh tests/long.sh "$work/tree/tests"
cp tests/lib/count_tests.py tests/lib/configure.sh tests/lib/mount_obstacle.sh \
	tests/lib/progress.sh "$work/tree/tests/lib"
for script in .ci/install tests/coverage/prepare.sh tests/coverage/report.py; do
	printf '#!/bin/sh\n[ "$BREAK" != %s ]\n' "${script##*/}" >"$work/tree/$script"
	chmod +x "$work/tree/$script"
done
# The test "ci_scripts" runs .ci/run with real nodes.
mkdir "$work/tree/examples"
cat >"$work/tree/examples/quickstart.sh" <<'END'
#!/bin/sh
mkdir -p build/quickstart && cd build/quickstart || exit
for i in 1 2 3; do
	mkdir -p "d$i" "m$i"
	echo '"id": "1"' | tee "d$i/LOCK" "m$i/.members" >"m$i/.revision"
done
END
chmod +x "$work/tree/examples/quickstart.sh"
# meson setup BUILD ... | compile -C BUILD | test -C BUILD ... --logbase NAME ...
cat >"$work/bin/meson" <<'END'
#!/bin/sh
command=$1
echo "meson $command speaks: $*"
case $command in
setup) build=$2 ;;
*) build=$3 ;;
esac
[ "$BREAK" != "$command" ] || exit 1
[ "$BREAK" != "$command ${build##*/}" ] || exit 1
case $command in
setup)
	mkdir -p "$build/meson-logs" "$build/tests"
	echo "$*" >"$build/build.ninja"
	;;
compile) echo '[1/9] Compiling' ;;
test)
	printf ' %s/30 p:unit / t%s %s 0.1s\n' 1 1 OK 2 2 FAIL 2 2 FAIL
	name=testlog
	while [ $# -gt 0 ]; do
		[ "$1" != --logbase ] || name=$2
		[ "--$BREAK" != "$1 $2" ] || exit 1
		shift
	done
	printf '%s\n' '{"name": "t", "result": "OK", "stdout": "ok 1\nok 2\n"}' \
		>"$build/meson-logs/$name.json"
	[ "$BREAK" != "killed $name" ] || exit 137
	[ "$BREAK" != "interrupted $name" ] || kill "$PPID"
	;;
esac
END
chmod +x "$work/bin/meson"

# expect STATUS LINE BROKEN COMMAND [ARGUMENT]: runs the command with the step
# BROKEN failing, and expects that exit status and last line.
expect() {
	rm -rf "$work"/tree/build*
	expect_next "$@"
}

# The same, with the build directories of the last command.
expect_next() {
	expected="$1 $2"
	broken=$3
	command=$4
	shift 4
	status=0
	env -u BUILD PATH="$work/bin:$PATH" BREAK="$broken" \
		"$work/tree/$command" "$@" >"$work/output" 2>&1 || status=$?
	if [ "$status $(tail -n 1 "$work/output")" != "$expected" ]; then
		sed 's/^/# /' "$work/output"
		fail "$command $* without '$broken': status $status, not $expected"
	fi
}

expect 0 '2 passed, 0 failed' nothing tests/run.sh
! grep speaks "$work/output" || fail "meson's output is printed"
grep -q 'test speaks' "$work/tree/build/tests.log" || fail "it is not in the log"
printf '  %s\n' '1 of 9' '1 of 30' '2 of 30: t2 FAILED' >"$work/expected"
grep '^  ' "$work/output" | diff "$work/expected" - || fail "the progress is not shown"
tail -n 2 "$work/output" | grep -q 'run.sh --all' || fail "the other tests are not named"

# has_run SUITES: expects that the logs show these suites.
has_run() {
	found=$(cat "$work"/tree/build/tests*.log | grep -o -- '--suite [a-z]*' | cut -c 9- | sort | xargs)
	[ "$found" = "$1" ] || fail "$command runs the suites $found, not $1"
}

has_run core
expect 0 '2 passed, 0 failed' nothing tests/run.sh --fast
has_run core
expect 0 '2 passed, 0 failed' nothing tests/run.sh --all
has_run 'lint shell sim unit'
expect 0 '4 passed, 0 failed' nothing tests/run.sh unit asan
expect 0 '2 passed, 0 failed' nothing tests/run.sh unit lint
expect 0 '2 passed, 0 failed' nothing tests/run.sh asan
for broken in install setup compile; do
	expect 1 '0 passed, 1 failed' "$broken" tests/run.sh
	expect 1 '0 passed, 1 failed' "$broken" .ci/run
done
grep -q 'compile speaks' "$work/output" || fail "a build's errors are hidden"
expect 1 '0 passed, 1 failed' 'compile build-asan' tests/run.sh unit asan
expect 1 '2 passed, 1 failed' 'test build-asan' tests/run.sh unit asan
expect 1 '0 passed, 1 failed' test .ci/run
expect 0 '6 passed, 0 failed' nothing .ci/run
has_run 'core extra guarantees lint'
expect 1 '2 passed, 1 failed' 'suite extra' .ci/run
expect 1 '4 passed, 1 failed' 'suite guarantees' .ci/run

printf '#!/bin/sh\necho 99\n' >"$work/bin/cc"
chmod +x "$work/bin/cc"
for STRICT_TESTS in false true; do
	export STRICT_TESTS CC=cc
	expect 0 '2 passed, 0 failed' nothing tests/run.sh
	grep -q "werror=$STRICT_TESTS" "$work/tree/build/build.ninja" ||
		fail "with a new compiler and STRICT_TESTS=$STRICT_TESTS, werror is not $STRICT_TESTS"
done

# lists PART PATTERN: expects that as the part's last result.
lists() {
	"$work/tree/tests/run.sh" --long --list | grep -q "^$1 .*  $2\$" ||
		fail "the list does not say '$2' for $1"
}

# Each part runs meson once, except for the two with a sanitizer.
parts=$("$work/tree/tests/run.sh" --long --list | sed '1d; s/ .*//')
n=$(echo "$parts" | wc -l)
expect 0 '32 passed, 0 failed' nothing tests/run.sh --long
lists seeds '20.* s'
lists archive never
expect 0 "$((2 * n + 4)) passed, 0 failed" nothing tests/run.sh --long '*'
expect 0 "$((2 * (n - 6) + 4)) passed, 0 failed" nothing tests/run.sh --long --release
lists archive '20.* s'
lists newest never
expect_next 0 'No part is unfinished.' nothing tests/run.sh --long --resume
echo '1 abc 7' >"$work/tree/build/long/chaos.passed"
lists chaos '19.* at abc in 7 s'
expect_next 0 '2 passed, 0 failed' nothing tests/run.sh --long --oldest
lists chaos '20.* s'
expect 1 "0 passed, $n failed" compile tests/run.sh --long '*'
expect 0 '6 passed, 0 failed' nothing tests/run.sh --long 'kernel-*' kernel-updated
lists chaos never
expect 2 "There is no part 'x'; see tests/run.sh --long --list." nothing \
	tests/run.sh --long chaos x
expect 1 '2 passed, 1 failed' install tests/run.sh --long chaos
expect 1 '2 passed, 1 failed' prepare.sh tests/run.sh --long coverage
expect 1 '2 passed, 1 failed' report.py tests/run.sh --long coverage
expect 1 '2 passed, 1 failed' 'compile build-asan' tests/run.sh --long asan chaos
expect 1 '2 passed, 1 failed' 'setup build-asan' tests/run.sh --long seeds chaos
expect 1 '2 passed, 2 failed' 'test build-tsan' tests/run.sh --long tsan chaos
lists tsan 'never; now unfinished'
expect_next 0 '4 passed, 0 failed' nothing tests/run.sh --long --resume
expect_next 1 '2 passed, 1 failed' 'killed chaos-0' tests/run.sh --long chaos
lists chaos '20.* s; now unfinished'
expect 1 '2 passed, 1 failed' 'interrupted chaos-0' tests/run.sh --long posix chaos admin
expect_next 0 '4 passed, 0 failed' nothing tests/run.sh --long --resume

# Without the libraries, the totals come from the fallback, unless that ends early.
mkdir "$work/tree/packaging"
printf '#!/bin/sh\nexit 3\n' >"$work/tree/.ci/install"
printf '#!/bin/sh\n[ "$1" != test ] || eval "$BREAK"\n' >"$work/tree/packaging/fallback.sh"
chmod +x "$work/tree/packaging/fallback.sh"
expect 0 '7 passed, 0 failed' 'echo 7 passed, 0 failed' tests/run.sh
expect 1 '5 passed, 2 failed' '! echo 5 passed, 2 failed' tests/run.sh
expect 1 '0 passed, 1 failed' false tests/run.sh

# A suite that no part runs would never be tested.
meson introspect --tests "${1:?a build directory}" >"$work/tests"
suites=$(grep -o '"huffleraft:[^"]*' "$work/tests" | cut -d : -f 2 | sort -u)
for suite in ${suites:?}; do
	case $suite in
	lint | unit | fuzz | sim | shell | core | extra) ;;
	*) echo "$parts" | grep -qx "$suite" || fail "no part runs the suite $suite" ;;
	esac
done

# A plain "meson test" must select the quick tests, and no other.
meson test -C "$1" --no-rebuild --list >"$work/default"
meson test -C "$1" --no-rebuild --list --suite lint --suite unit --suite sim --suite shell |
	diff - "$work/default" || fail "exclude_suites in tests/meson.build must list the long suites"

# .ci/run must run each quick test once.
grep -oE '"suite": \["huffleraft:(unit|sim|shell)"[^]]*' "$work/tests" >"$work/quick" ||
	fail "meson lists no quick test"
! grep -vE ':(unit|fuzz|sim|shell)", "huffleraft:(core|extra)"$' "$work/quick" ||
	fail "each quick test must be in either core or extra"

# Nothing would test a script without a test, or a part that no night runs. The test
# mixed_rocksdb exists only with the RocksDB of Debian 12.
grep -o 'integration/[a-z_0-9/]*\.sh' "$work/tests" | sort -u >"$work/scripts"
printf '%s\n' tests/integration/*/*.sh | grep -v -e /lib/ -e /mixed_rocksdb >"$work/present" ||
	fail "there is no integration test"
! grep -vFf "$work/scripts" "$work/present" || fail "no test runs these scripts"
if [ -d .github ]; then
	seq 0 6 | xargs -n 1 .github/parts.sh >"$work/week"
	for part in $parts; do
		grep -qF "\"$part\"" "$work/week" || fail "no night runs the part $part"
	done
fi
exit "$failed"
