#!/usr/bin/env python3
"""Prints "N passed, N failed" for meson's testlog.json files.

Usage: count_tests.py [-f NAME]... LOG...

-f NAME counts one failure that is in no log. A missing log also counts as one.

Each TAP result counts as one test, and so does a program that prints no TAP. A
program that fails without a "not ok" line adds one failure. Skipped tests are
counted separately, or as failures if CI is "true" in the environment.

Each failure is repeated above the totals, with its diagnostics and the end of
its output, because a CI log may keep only the last lines of a run.

Exit status: 0 if no test failed and at least one passed.
"""
import argparse
import json
import os
import re
import sys

TAP_LINE = re.compile(r"^(not )?ok\b[^#]*(#\s*(skip|todo))?", re.IGNORECASE)

REPORT_LINES = 40


def count(test):
    """Returns (passed, failed, skipped) for one test program."""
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
    if os.environ.get("CI") == "true":
        return passed, failed + skipped, 0
    return passed, failed, skipped


def failures(output):
    """Yields each failed or skipped result and the diagnostics after it."""
    left = 0
    for line in output:
        match = TAP_LINE.match(line)
        if match and (match.group(1) or match.group(2)):
            left = REPORT_LINES
            yield line
        elif left > 0 and line.startswith("#"):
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


def tests_of(path):
    """Returns a log's records, or one failed record if it is unreadable."""
    try:
        with open(path, encoding="utf-8") as log:
            return [json.loads(line) for line in log]
    except (OSError, ValueError) as error:
        return [{"name": str(error), "result": "NOT RUN"}]


def main(arguments):
    options = argparse.ArgumentParser()
    options.add_argument("-f", action="append", default=[], metavar="NAME")
    options.add_argument("logs", nargs="*")
    given = options.parse_args(arguments)
    total = [0, 0, 0]
    tests = [("-", {"name": name, "result": "FAIL"}) for name in given.f]
    for path in given.logs:
        tests += [(path, test) for test in tests_of(path)]
    for path, test in tests:
        counts = count(test)
        if counts[1]:
            report_failure(path, test)
        total = [a + b for a, b in zip(total, counts)]
    if total[2]:
        print(f"{total[2]} skipped")
    print(f"{total[0]} passed, {total[1]} failed")
    return 1 if total[1] or not total[0] else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
