"""Brings files into the states of fs/file/change.h, and then writes to or syncs them.

Usage: reload_deferred.py MOUNT OTHER_MOUNT COMMAND...

It does so twice, and the second time runs the command in between.
"""
import errno
import os
import pathlib
import subprocess
import sys

mount, other = map(pathlib.Path, sys.argv[1:3])


def skip(fd, name):
    (other / name).write_text("OLD value")
    os.fsync(fd)


def overtake(_fd, name):
    subprocess.run(["sh", "-c", 'printf line >>"$0"', mount / name], check=True)


def suspend(fd, _name):
    try:
        os.write(fd, bytes(100_000))
    except OSError as error:
        assert error.errno == errno.EFBIG
    else:
        sys.exit("a write above the limit has succeeded")


def overwrite(_fd, name):
    (other / name).write_text("newer value")


# The old value, the flag, the steps, and the value after a write and after fsync.
# New files come last, because a timer soon creates them.
CASES = [
    ("old value", 0, [], "new value", "old value"),
    ("old value", os.O_TRUNC, [], "new", ""),
    ("old value", os.O_TRUNC, [suspend], "new", "old value"),
    ("old value", os.O_TRUNC, [suspend, overwrite], "newer value", "newer value"),
    ("old value", os.O_TRUNC, [skip], "new", "OLD value"),
    ("old value", os.O_TRUNC, [skip, suspend], "new", "OLD value"),
    ("old value", os.O_TRUNC, [overtake], "newline", "line"),
    (None, os.O_TRUNC, [suspend], "new", None),
    (None, os.O_APPEND, [suspend], "new", None),
    (None, os.O_TRUNC, [], "new", ""),
    (None, os.O_APPEND, [], "new", ""),
]


def prepare(name, old, flag, steps):
    if old is not None:
        (other / name).write_text(old)
    fd = os.open(mount / name, os.O_WRONLY | os.O_CREAT | flag)
    for step in steps:
        step(fd, name)
    return fd


for label, command in ("plain", ["true"]), ("reloaded", sys.argv[3:]):
    files = []
    for i, (old, flag, steps, *values) in enumerate(CASES):
        for action, value in zip(["write", "fsync"], values):
            name = f"{label}.{i}.{action}"
            files.append((name, prepare(name, old, flag, steps), action, value))
    subprocess.run(command, check=True)
    for name, fd, action, value in files:
        if action == "write":
            os.write(fd, b"new")
        os.fsync(fd)
        found = (other / name).read_text() if (other / name).exists() else None
        assert found == value, (name, found, value)
        os.close(fd)
