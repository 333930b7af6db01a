#!/usr/bin/env python3
"""Runs the "console" blocks of a guide in one bash, and compares their output.

Usage: transcript.py GUIDE

A line that begins with "$ " or "# " is a command. It continues after a backslash,
and to the END of a here-document. The other lines are its output, in which "..."
stands for any text, and times and IDs for any others. The answer to a question is
given with --yes, because there is no terminal.

Prints each command whose output differs, and then exits with 1.
"""
import re
import subprocess
import sys

QUESTION = "Continue? [y/N] y"
END_MARK = "\x1e"
VARYING = re.compile(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d|\b[0-9a-f]{16}\b")


def steps_of(guide):
    """Returns a pair of lists for each command: its lines, and those of its output."""
    steps = []
    for block in re.findall(r"^```console\n(.*?)^```", guide, re.MULTILINE | re.DOTALL):
        for line in block.splitlines():
            command = steps[-1][0] if steps else [""]
            if command[-1].endswith("\\") or ("<<" in command[0] and command[-1] != "END"):
                command.append(line)
            elif line.startswith(("$ ", "# ")):
                steps.append(([line[2:]], []))
            elif line == QUESTION:
                command[-1] += " --yes"
            else:
                steps[-1][1].append(line)
    return steps


def generalise(text):
    return " ".join(VARYING.sub("?", text).split())


def matches(expected, printed):
    parts = generalise(expected).split("...")
    pattern = ".*".join(re.escape(part.strip()) for part in parts)
    return re.fullmatch(pattern, generalise(printed)) is not None


def main(path):
    with open(path, encoding="utf-8") as guide:
        steps = [("\n".join(c), "\n".join(o)) for c, o in steps_of(guide.read())]
    script = "".join(f"{command}\nprintf '{END_MARK}'\n" for command, _ in steps)
    outputs = subprocess.run(
        ["bash", "-c", script, "bash"], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT, text=True, check=False).stdout.split(END_MARK)
    if not steps or len(outputs) != len(steps) + 1:
        sys.exit(f"{len(outputs) - 1} of {len(steps)} commands have run: {outputs[-1]}")
    status = 0
    for (command, expected), printed in zip(steps, outputs):
        # An interactive shell names no line.
        if not matches(expected, re.sub(r"(?m)^bash: line \d+:", "bash:", printed)):
            print(f"$ {command}\n{printed}", end="")
            status = 1
    return status


if __name__ == "__main__":
    sys.exit(main(sys.argv[1]))
