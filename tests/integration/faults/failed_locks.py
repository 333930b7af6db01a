#!/usr/bin/env python3
"""Lets lock requests fail, and checks what their owners hold afterwards.

Usage: failed_locks.py HERE THERE BREAK MEND [few]

HERE and THERE are one directory on two mounts. The shell command BREAK keeps the
cluster from committing, and MEND ends that. All files stay open throughout.
A leader needs "few", because it appends only 16 entries without a commit.
"""

import errno
import fcntl
import functools
import os
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

sys.path.insert(0, sys.path[0] + "/../lib")
import locks

TYPES = {"s": "shared", "x": "exclusive", "-": "unlock"}

# A case has the locks before, the concurrent requests that fail, the requests
# that follow at once, and the result. Each letter is the lock on one byte.
WHOLE = [("", ["x"], "", "-"), ("", ["s"], "", "-"), ("", ["x"], "x", "x"),
         ("", ["x"], "s", "s"), ("x", ["x"], "", "x"), ("s", ["s"], "", "s"),
         ("x", ["-"], "", "-"), ("", ["x", "x"], "", "-")]
FLOCK = [("s", ["x"], "", "-"), ("x", ["s"], "", "s")]
RANGES = [("-s-x-", ["xxxxx"], "", "-s-x-"), ("s", ["x"], "", "s"),
          ("sss", [" x"], "", "sss"), ("s", [" xx", "  xx"], "", "s---"),
          ("s", ["xxxx"], "  x", "s-x-"), ("xxx", [" -"], "", "x-x")]


class Case:
    def __init__(self, number, kind, wait, steps):
        self.kind, self.wait, self.steps = kind, wait, steps
        before, self.failing, self.after, self.result = steps
        self.fd = locks.opened(f"{sys.argv[1]}/{number}")
        os.fsync(self.fd)
        self.other_path = f"{sys.argv[2]}/{number}"
        self.take(before)

    @functools.cached_property
    def other(self):
        """Opens it late, since no child could close it on a paused node."""
        return locks.opened(self.other_path)

    def take(self, letters):
        for byte, letter in enumerate(letters):
            if letter in "sx":
                locks.lock(self.fd, self.kind, TYPES[letter], True, byte, 1)

    def fail(self, letters):
        try:
            locks.lock(self.fd, self.kind, TYPES[letters[-1]], self.wait,
                       letters.count(" "), len(letters.strip()))
        except OSError as error:
            assert error.errno == errno.ETIMEDOUT, (self.steps, error)
        else:
            raise AssertionError(f"{self.steps}: it succeeded")

    def held(self, byte):
        if self.kind != "flock":
            found = locks.getlk(self.other, "exclusive", byte, 1)[0]
            return {fcntl.F_RDLCK: "s", fcntl.F_WRLCK: "x"}.get(found, "-")
        if locks.is_busy(self.other, "flock", "shared"):
            return "x"
        is_shared = locks.is_busy(self.other, "flock", "exclusive")
        locks.lock(self.other, "flock", "unlock")
        return "s" if is_shared else "-"

    def is_right(self):
        return self.result == "".join(map(self.held, range(len(self.result))))


def lock_until_killed(fd):
    locks.will_wait()
    locks.lock(fd, "flock", "exclusive")


def refuse_after_grant():
    """The lock of a WAL index is refused while another node shares it."""
    def refuse():
        try:
            locks.lock(here, "posix", "shared", False, 128, 1)
        except OSError as error:
            assert error.errno == errno.EBUSY, error
        else:
            raise AssertionError("two nodes use the WAL index")

    there = locks.opened(f"{sys.argv[2]}/db-shm")
    locks.lock(there, "posix", "shared", False, 128, 1)
    here = locks.opened(f"{sys.argv[1]}/db-shm")
    refuse()
    assert not locks.is_busy(there, "posix", "exclusive", 128, 1), "it is held"
    for fd in there, here:
        locks.lock(fd, "posix", "shared", False, 128, 2)
    refuse()
    assert locks.is_busy(there, "posix", "exclusive", 128, 1), "it was lost"
    os.close(here)
    os.close(there)


def main():
    refuse_after_grant()
    n = 1 if "few" in sys.argv[5:] else None
    rows = [(kind, wait, steps) for kind in ("flock", "posix", "ofd")
            for wait in (False, True)
            for steps in WHOLE[:n] + (FLOCK if kind == "flock" else RANGES)[:n]]
    cases = [Case(number, *row) for number, row in enumerate(rows)]
    killed = Case("killed", "flock", True, ("", [], "", "-"))
    cases.append(killed)

    subprocess.run(sys.argv[3], shell=True, check=True)
    child = locks.run(lock_until_killed, killed.fd)
    locks.until_waits(child)
    with ThreadPoolExecutor(2 * len(cases)) as pool:
        calls = [pool.submit(case.fail, letters)
                 for case in cases for letters in case.failing]
        os.kill(child, signal.SIGKILL)
    locks.must_end(child, -signal.SIGKILL)
    subprocess.run(sys.argv[4], shell=True, check=True)
    for call in calls:
        call.result()

    for case in cases:
        case.take(case.after)
    for case in cases:
        locks.say(f"{case.kind}, wait={case.wait}: {case.steps}")
        locks.until(case.is_right, 15)
    assert all(case.is_right() for case in cases), "a lock was lost later"


if __name__ == "__main__":
    main()
