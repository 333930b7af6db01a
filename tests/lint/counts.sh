#!/bin/sh
#
# Tests tests/lib/count_tests.py: it must count failures and repeat their
# diagnostics, including those far from the end of the output.

. "$(dirname "$0")/lib.sh"

export STRICT_TESTS=false STRICT_LINTS=false CI=true # Many systems set CI, also in plain containers.
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
logs=$work/build/meson-logs
mkdir -p "$logs"

python3 -c 'import json, sys
def log(name, *tests):
    with open(sys.argv[1] + "/" + name, "w", encoding="utf-8") as out:
        for test in tests:
            print(json.dumps(test), file=out)
right = {"name": "p:unit+fuzz / right", "result": "OK", "stdout": "ok 1 - a\nok 2 # SKIP b\n"}
wrong = {
    "name": "p:shell / wrong", "result": "FAIL", "stderr": "the end\n",
    "stdout": "# before\nnot ok 1 - a\n# because\n# and so\nok 2 - b\n# after\n"
              + "ok - c\n" * 100,
}
log("right.json", right, {"name": "no tap", "result": "OK", "stdout": ""})
log("wrong.json", right, wrong)
log("died.json", {"name": "died", "result": "TIMEOUT", "stdout": "ok 1\n"})
log("skips.json", right,
    {"name": "shell - p:whole", "result": "SKIP", "stdout": "1..0 # SKIP b\n"},
    {"name": "p:unit / case", "result": "OK", "stdout": "ok 1 - name # SKIP c\n"})
log("linter.json", {"name": "passes", "result": "OK"},
    {"name": "lint", "result": "SKIP", "stdout": "1..0 # SKIP not 14, which the lint needs"})
script = {"name": "p:shell / script", "command": ["isolated.sh", "a.sh", "3"], "result": "OK"}
log("scripts.json",
    script | {"stdout": "ok 1\nok 2\n"},
    script | {"stdout": "ok 1\nok 2 # SKIP b\nok 3 # SKIP b\n"},
    script | {"stdout": "ok 1\nnot ok 2\nnot ok 3\n", "result": "FAIL"})
log("many.json", wrong, *(right | {"name": f"p:shell / t{i}"} for i in range(200)))
log("none.json")' "$logs"

# expect STATUS TEXT LOG: expects that exit status, and TEXT as the last line.
expect() {
	status=0
	tests/lib/count_tests.py "$logs/$3" >"$work/output" || status=$?
	[ "$status" = "$1" ] || fail "$3: exit status $status, not $1"
	[ "$(tail -n 1 "$work/output")" = "$2" ] ||
		fail "$3: '$(tail -n 1 "$work/output")', not '$2'"
}

expect 0 '2 passed, 0 failed, 1 skipped' right.json
STRICT_TESTS=true
expect 0 '1 passed, 0 failed, 1 skipped' linter.json
STRICT_LINTS=true
expect 1 '1 passed, 1 failed' linter.json
expect 1 '2 passed, 1 failed' right.json
expect 1 '1 passed, 2 failed' scripts.json
STRICT_TESTS=false
expect 1 '1 passed, 1 failed, 1 skipped' scripts.json
expect 1 '1 passed, 1 failed' died.json
expect 1 '0 passed, 0 failed' none.json
expect 0 '1 passed, 0 failed, 3 skipped' skips.json
printf '%s\n' 'build shell 0 ok' 'build unit 1 ok' 'skipped (b): right, whole' \
	'skipped (c): case' >"$work/expected"
sed '$d' "$work/output" | tr -s ' ' | diff "$work/expected" - ||
	fail "skips.json: wrong suites or reasons"
expect 1 '102 passed, 1 failed, 1 skipped' wrong.json
printf '%s\n' 'build shell 101 ok, 1 FAILED' 'build unit 1 ok' skipped \
	'==== FAILED: p:shell / wrong' 'not ok 1 - a' '# because' '# and so' \
	' ok - c' >"$work/expected"
sed 's/ (.*//' "$work/output" | tr -s ' ' | uniq | head -n 8 |
	diff "$work/expected" - || fail "wrong.json: wrong summary or diagnostics"
grep -qx '    the end' "$work/output" ||
	fail "wrong.json: the end of the output is missing"
expect 1 '301 passed, 1 failed, 200 skipped' many.json
grep -qx 'skipped (b): t0, t1, t10 and 197 more' "$work/output" ||
	fail "many.json: the skipped tests take more than one line"
tail -n 2 "$work/output" | grep -qx 'failed: wrong' ||
	fail "many.json: the failures are not named last"
exit "$failed"
