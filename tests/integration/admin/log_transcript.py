#!/usr/bin/env python3
"""Runs a guide that shows lines of the daemon's log, as transcript.py runs the others.

Usage: log_transcript.py GUIDE

A node logs in the background, so a command that only looks is repeated until it prints
what the guide shows. Indexes, terms and other counts stand for any others. Lines
must come in the guide's order, unless they show the race of the members' disks.

Prints the first command whose output differs, and then exits with 1.
"""
import re
import subprocess
import sys
import time

from transcript import END_MARK, matches, run_next, steps_of

LOOKS = ("show ", "huffctl status ")
PATIENCE_SECONDS = 30
POLL_SECONDS = 0.05
NUMBER = re.compile(r"(index|revision|term|flushed|forgotten|bytes|ms)([= ])[1-9]\d*")


def generalise(text):
    lines = NUMBER.sub(r"\1\2N", text).splitlines()
    return "\n".join(sorted(lines) if "entry-stored" in text else lines)


def follows(shell, command, expected):
    deadline = time.monotonic() + (PATIENCE_SECONDS if command.startswith(LOOKS) else 0)
    while True:
        shell.stdin.write(f"{{ {command}\n}} </dev/null; printf '{END_MARK}'".encode())
        printed = run_next(shell, expected, 0)
        if matches(generalise(expected), generalise(printed)):
            return True
        if time.monotonic() >= deadline:
            print(f"$ {command}\n{printed}", end="", flush=True)
            return False
        time.sleep(POLL_SECONDS)


def main(path):
    with open(path, encoding="utf-8") as guide:
        steps = [("\n".join(c), "\n".join(o)) for c, o in steps_of(guide.read())]
    if not steps:
        sys.exit(f"{path} has no commands")
    with subprocess.Popen(["bash"], bufsize=0, stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT) as shell:
        return 0 if all(follows(shell, *step) for step in steps) else 1


if __name__ == "__main__":
    sys.exit(main(sys.argv[1]))
