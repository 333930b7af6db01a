#!/usr/bin/env python3
"""Summarises meson's testlog.json files: suites, failures and totals.

Usage: count_tests.py [-f NAME]... [--note TEXT] LOG...

-f NAME counts one failure that is in no log. A missing log also counts as one.
--note TEXT prints that text before the last line.

A script is one test, because its TAP results are steps that build on each other.
It counts as skipped if any step is. In a compiled program each TAP result is a
test, and a program that fails without a "not ok" line adds one failure. Skipped
tests are counted separately, or as failures with STRICT_TESTS=true.
A lint whose program has another version fails only with STRICT_LINTS=true.

Each reason for skipping gets one line. Then come the failures, each with its
diagnostics and the end of its output, and a list of their names. The last line is
"N passed, N failed", or "N passed, N failed, N skipped".

Exit status: 0 if no test failed and at least one passed.
"""
import argparse
import collections
import json
import os
import pathlib
import re
import sys

TAP_LINE = re.compile(r"^(not )?ok\b[^#]*(#\s*(skip|todo))?", re.IGNORECASE)
SKIP_REASON = re.compile(r"^(?:ok|not ok|1\.\.0)\b.*# SKIP (.+)", re.MULTILINE)
OTHER_LINTER = ", which the lint needs"  # From need_linter in tests/lint/lib.sh.
WRAPPER = "/without_proc.sh"  # It does not make a program a script.

REPORT_LINES = 40
SKIPPED_NAMES = 3
FAILED_NAMES = 20


def count_results(test):
    """Returns (passed, failed, skipped) for the TAP results of one program."""
    passed = failed = skipped = 0
    for line in test.get("stdout", "").splitlines():
        match = TAP_LINE.match(line)
        if not match:
            continue
        if match.group(2):
            skipped += 1
        elif match.group(1):
            failed += 1
        else:
            passed += 1
    if test["result"] in ("OK", "EXPECTEDFAIL"):
        if passed + failed + skipped == 0:
            passed = 1
    elif test["result"] == "SKIP":
        skipped = max(skipped, 1)
    elif failed == 0:
        failed = 1
    is_other_linter = OTHER_LINTER in test.get("stdout", "")
    if os.environ.get("STRICT_LINTS" if is_other_linter else "STRICT_TESTS") == "true":
        return passed, failed + skipped, 0
    return passed, failed, skipped


def count(test):
    """Returns (passed, failed, skipped) for the tests of one program or script."""
    passed, failed, skipped = count_results(test)
    words = (word for word in test.get("command", []) if not word.endswith(WRAPPER))
    if not any(word.endswith(".sh") for word in words):
        return passed, failed, skipped
    if failed:
        return 0, 1, 0
    return (0, 0, 1) if skipped else (1, 0, 0)


def failures(output):
    """Yields each failed or skipped result and the diagnostics after it."""
    left = 0
    for line in output:
        match = TAP_LINE.match(line)
        if match and (match.group(1) or match.group(2)):
            left = REPORT_LINES
            yield line
        elif left > 0 and line.startswith(("#", "  ")):  # cmocka 2 indents them.
            left -= 1
            yield line
        else:
            left = 0


def report_failure(path, test):
    """Prints a failed program's name, its failures and its last output."""
    print(f"==== FAILED: {test['name']} ({path}): {test['result']}")
    output = test.get("stdout", "").splitlines()
    for line in failures(output):
        print(line)
    for line in (output + test.get("stderr", "").splitlines())[-REPORT_LINES:]:
        print("    " + line)


def list_names(tests, limit):
    """Returns the first names of these programs, and the number of the others."""
    names = sorted({re.split(r" / | - \w+:", test["name"])[-1] for test in tests})
    rest = f" and {len(names) - limit} more" if len(names) > limit else ""
    return ", ".join(names[:limit]) + rest


def report_skips(tests):
    """Prints each reason for skipping, and the programs that gave it."""
    by_reason = collections.defaultdict(list)
    for test in tests:
        for reason in SKIP_REASON.findall(test.get("stdout", "")) or ["no reason given"]:
            by_reason[reason].append(test)
    for reason in sorted(by_reason):
        print(f"skipped ({reason}): {list_names(by_reason[reason], SKIPPED_NAMES)}")


def tests_of(path):
    """Returns a log's records, or one failed record if it is unreadable."""
    try:
        with open(path, encoding="utf-8") as log:
            return [json.loads(line) for line in log]
    except (OSError, ValueError) as error:
        return [{"name": str(error), "result": "NOT RUN"}]


def suite_of(path, test):
    """Returns "BUILD SUITE".

    Meson calls a test "PROJECT:SUITE / NAME", or in newer versions "SUITE - PROJECT:NAME".
    """
    match = re.match(r"(?:\w+:)?([\w-]+)\S* [/-] ", test["name"])
    if not match:
        return "other"
    return f"{pathlib.Path(path).absolute().parts[-3]} {match.group(1)}"


def add(counts):
    """Returns the sums of (passed, failed, skipped)."""
    return [sum(column) for column in zip((0, 0, 0), *counts)]


def main(arguments):
    options = argparse.ArgumentParser()
    options.add_argument("-f", action="append", default=[], metavar="NAME")
    options.add_argument("--note")
    options.add_argument("logs", nargs="*")
    given = options.parse_args(arguments)
    tests = [("-", {"name": name, "result": "FAIL"}) for name in given.f]
    for path in given.logs:
        tests += [(path, test) for test in tests_of(path)]
    suites = collections.defaultdict(list)
    for path, test in tests:
        suites[suite_of(path, test)].append(count(test))
    for suite, counts in sorted(suites.items()):
        passed, failed, _ = add(counts)
        print(f"{suite:24} {passed:5} ok" + (f", {failed} FAILED" if failed else ""))
    report_skips(test for _, test in tests if count(test)[2])
    failing = [(path, test) for path, test in tests if count(test)[1]]
    for path, test in failing:
        report_failure(path, test)
    if failing:
        print("failed:", list_names((test for _, test in failing), FAILED_NAMES))
    if given.note:
        print(given.note)
    passed, failed, skipped = add(count(test) for _, test in tests)
    print(f"{passed} passed, {failed} failed" + (f", {skipped} skipped" if skipped else ""))
    return 1 if failed or not passed else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
