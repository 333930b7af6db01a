#!/usr/bin/env python3
"""Prints the line coverage of a build that prepare.sh has configured.

Usage: report.py BUILD

It lists what never ran in BUILD/uncovered-functions.txt and uncovered-lines.txt.
Counts add up, so it can run again after `meson test -C BUILD NAME`.

The build uses gcc --coverage -O0, and gcov reads the counts. A line counts if any
part of it has run, and a few lines depend on timing. A process is left out if its
user cannot reach BUILD. The part `coverage` runs no long tests, so the lists include
code that only they reach, such as that for systemd, Btrfs and unprivileged mounts.
"""

import collections
import json
import os
import pathlib
import subprocess
import sys

TOP = pathlib.Path(__file__).resolve().parents[2]
FOLDERS = ("fs", "cluster", "store")


def dump_counters(build):
    """Has each program and library write its .gcda files; see counters.c."""
    env = dict(os.environ, COVERAGE_DUMP="1")
    for target in json.loads((build / "meson-info/intro-targets.json").read_text()):
        path = target["filename"][0]
        if target["type"] == "executable":
            subprocess.run([path], env=env, check=True)
        elif target["type"] == "shared library":
            subprocess.run(["true"], env=dict(env, LD_PRELOAD=path), check=True)


def read_counts(build):
    """Returns whether each line, and each function, has run in any object."""
    lines, functions = collections.defaultdict(bool), collections.defaultdict(bool)
    for notes in build.glob("**/*.p/*.gcno"):
        gcov = subprocess.run(
            ["gcov", "--json-format", "--stdout", notes], capture_output=True, check=True
        )
        for source in json.loads(gcov.stdout)["files"]:
            path = os.path.relpath(build / source["file"], TOP)
            if path.split("/")[0] not in FOLDERS or not (TOP / path).exists():
                continue
            for line in source["lines"]:
                lines[path, line["line_number"]] |= line["count"] > 0
            for function in source["functions"]:
                key = path, function["start_line"], function["name"]
                functions[key] |= function["execution_count"] > 0
    return lines, functions


def missed(counts):
    return sorted(key for key, has_run in counts.items() if not has_run)


def share(counts, prefix):
    results = [has_run for key, has_run in counts.items() if key[0].startswith(prefix)]
    return f"{sum(results) / len(results):.1%} of {len(results):,}"


def main():
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    build = pathlib.Path(sys.argv[1]).resolve()
    dump_counters(build)
    lines, functions = read_counts(build)
    if not any(lines.values()):
        sys.exit("No line has run.")
    with open(build / "uncovered-functions.txt", "w") as report:
        for path, number, name in missed(functions):
            print(f"{path}:{number}: {name}", file=report)
    with open(build / "uncovered-lines.txt", "w") as report:
        for path, number in missed(lines):
            text = (TOP / path).read_text().split("\n")[number - 1]
            print(f"{path}:{number}: {text.strip()}", file=report)
    for prefix in (*FOLDERS, ""):
        name = prefix or "total"
        print(f"{name:8} {share(lines, prefix)} lines, {share(functions, prefix)} functions")
    print(f"What never ran is in {build}/uncovered-*.txt.")


main()
