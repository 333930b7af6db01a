#!/usr/bin/env python3
"""Compares an open file beside other writers with a local directory.

Usage: interleavings.py HERE THERE LOCAL LOG STRIDE [cached]

HERE and THERE are the mounts of two nodes, LOCAL is an ordinary directory, and LOG
is the log of HERE's daemon.

In each case, a program opens `key` on HERE, other programs take two steps, and
then the first one acts and closes the file. Every STRIDE-th case runs. With
`cached`, the programs read .revision before they use a name, as -o cache requires.

A case passes if the results of its calls and the files that it leaves are those
of the model, and if no revision of `key` has named two values. The model runs the
same calls in LOCAL, once for each moment at which the open may take effect. The
function exception_change_in_place is the case that fs/file/deferred.h lists.
"""

import collections
import errno
import itertools
import multiprocessing
import os
import shutil
import sys
import time

WORKERS = 24  # Most of them wait for a new file to appear.
OLD = b"0123456789abcdefghij"
REV = "user.huffleraft.rev"

MODES = {
    "<": os.O_RDONLY,
    ">": os.O_WRONLY | os.O_CREAT | os.O_TRUNC,
    ">>": os.O_WRONLY | os.O_CREAT | os.O_APPEND,
    "<>": os.O_RDWR | os.O_CREAT,
    "w+": os.O_RDWR | os.O_CREAT | os.O_TRUNC,
}
STEPS = "append overwrite in_place empty shorten touch remove rename replace swap".split()
WRITES = ["write", "write_at_2"]
ENDS = WRITES + ["read", "swap", "close"]

# `steps` has pairs of a step and its program: "there" is on the other node, "here"
# on this one, and "child" is a child of the opener.
Case = collections.namedtuple("Case", "is_old mode steps end")


def all_cases():
    for is_old, mode, end in itertools.product([True, False], MODES, ENDS):
        if mode == "<" and (end in WRITES or not is_old):
            continue
        if end == "read" and not is_readable(mode):
            continue
        programs = list(itertools.product(["here", "there"], repeat=2))
        if not is_old:  # Only then is a child treated differently.
            programs += [("child", "child"), ("child", "there"), ("there", "child")]
        for who, steps in itertools.product(programs, itertools.product(STEPS, repeat=2)):
            yield Case(is_old, mode, tuple(zip(steps, who)), end)


def is_readable(mode):
    return not MODES[mode] & os.O_WRONLY


# ---- The calls, which the model shares -------------------------------------


def attempt(function, *arguments):
    """Returns the function's result, or the name of its error."""
    try:
        return function(*arguments)
    except OSError as error:
        return errno.errorcode[error.errno]


def write(path, flags, value, offset=0):
    fd = os.open(path, flags, 0o644)
    try:
        os.pwrite(fd, value, offset)
    finally:
        os.close(fd)


def read(path):
    with open(path, "rb", buffering=0) as file:
        return file.read(1000)


def take_step(directory, step, number, swap):
    key = directory + "/key"
    value = [b"FIRST-STEP", b"SECOND"][number]
    if step == "append":
        write(key, MODES[">>"], value)
    elif step == "overwrite":
        write(key, MODES[">"], value)
    elif step == "in_place":
        write(key, os.O_WRONLY, value, 1)
    elif step == "empty":
        with open(key, "wb") as file:
            os.fsync(file)
    elif step == "shorten":
        os.truncate(key, 5)
    elif step == "touch":
        os.utime(key)
    elif step == "remove":
        os.unlink(key)
    elif step == "rename":
        os.rename(key, directory + "/moved")
    elif step == "replace":
        write(directory + "/next", MODES[">"], value)
        os.rename(directory + "/next", key)
    else:
        swap(key, key, value)


def take_end(directory, end, fd, swap):
    if end in WRITES:
        return os.pwrite(fd, b"new", 0 if end == "write" else 2)
    if end == "read":
        return os.pread(fd, 1000, 0)
    if end == "swap":
        return swap(fd, directory + "/key", b"swapped")
    return None


def files_in(directory):
    return {name: read(f"{directory}/{name}") for name in os.listdir(directory)}


def prepare(directory, case):
    os.mkdir(directory)
    if case.is_old:
        write(directory + "/key", MODES[">"], OLD)


# ---- The model -------------------------------------------------------------


def swap_locally(source, path, value):
    if not os.path.samestat(os.stat(source), os.stat(path)):
        raise OSError(errno.ECANCELED, "another file")
    write(path, MODES[">"], value)


def run_model(directory, case, opens_at, truncates_at, ends_at=2):
    """Opens, truncates and acts after so many steps. With None, it does not truncate."""
    prepare(directory, case)
    results = []
    for moment in range(3):
        if moment == opens_at:
            fd = os.open(directory + "/key", MODES[case.mode] & ~os.O_TRUNC, 0o644)
        if moment == truncates_at:
            os.ftruncate(fd, 0)
        if moment == ends_at:
            end = attempt(take_end, directory, case.end, fd, swap_locally)
        if moment < 2:
            step = case.steps[moment][0]
            results.append(attempt(take_step, directory, step, moment, swap_locally))
    os.close(fd)
    results += [end, files_in(directory)]
    shutil.rmtree(directory)
    return results


def exception_change_in_place(case):
    """A remote change in place goes with the old value, or a second later fails."""
    return ("in_place", "there") in case.steps or ("shorten", "there") in case.steps


def moments(case):
    """Yields when the open, its truncation and a first write may take effect."""
    appends = any(step == "append" for step, _ in case.steps)
    for opens_at in [0] if case.is_old else range(3):
        if not MODES[case.mode] & os.O_TRUNC:
            yield opens_at, None
        elif case.end in WRITES:
            yield from ((opens_at, later) for later in range(opens_at, 3))
            if appends:  # The write goes before the appended bytes.
                yield from ((opens_at, later, later) for later in range(opens_at, 2))
        elif case.is_old:  # Without a write, it must erase nothing but the old value.
            yield 0, 0
            if exception_change_in_place(case):
                yield from [(0, 1), (0, 2)]
        else:
            yield opens_at, None


# ---- The cluster -----------------------------------------------------------


def swap_by_revision(source, path, value):
    os.setxattr(path, f"user.huffleraft.if_rev.{int(os.getxattr(source, REV))}", value)


def version_of(fd):
    return int(os.getxattr(fd, REV)), os.pread(fd, 1000, 0)


def versions_at(path):
    try:
        with open(path, "rb", buffering=0) as file:
            return [version_of(file.fileno())]
    except FileNotFoundError:
        return []


def refresh(mount):
    if IS_CACHED:
        read(mount + "/.revision")


class Program:
    """A child of its creator that takes steps on a mount."""

    def __init__(self, mount):
        self.mount = mount
        self.pipe, theirs = FORK.Pipe()
        FORK.Process(target=self.serve, args=[theirs], daemon=True).start()

    def serve(self, pipe):
        while True:
            name, step, number = pipe.recv()
            refresh(self.mount)
            pipe.send(attempt(take_step, self.mount + name, step, number, swap_by_revision))

    def take(self, *arguments):
        self.pipe.send(arguments)
        return self.pipe.recv()


def run_case(name, case, programs):
    """Returns the results, and the pairs of a revision and a value that were seen."""
    prepare(HERE + name, case)
    versions = versions_at(THERE + name + "/key")
    fd = os.open(HERE + name + "/key", MODES[case.mode], 0o644)
    results = []
    for number, (step, who) in enumerate(case.steps):
        results.append(programs[who].take(name, step, number))
        refresh(THERE)
        versions += versions_at(THERE + name + "/key")
    refresh(HERE)
    if case.end == "swap" and is_readable(case.mode):
        versions.append(version_of(fd))
    results.append(attempt(take_end, HERE + name, case.end, fd, swap_by_revision))
    os.close(fd)
    return results, versions


def may_commit_after_close():
    with open(LOG, "rb") as log:
        return b"caller-not-inspectable" in log.read()


def find_difference(name, case, programs):
    allowed = [run_model(LOCAL + name, case, *moment) for moment in moments(case)]
    results, versions = run_case(name, case, programs)
    deadline = time.monotonic() + 30
    refresh(THERE)
    while (outcome := results + [files_in(THERE + name)]) not in allowed:
        if not may_commit_after_close() or time.monotonic() > deadline:
            return f"{outcome} is none of {allowed}"
        time.sleep(0.05)
    versions = set(versions + versions_at(THERE + name + "/key"))
    if len(dict(versions)) < len(versions) or 0 in dict(versions):
        return f"the revisions are {sorted(versions)}"
    return None


def work(cases, programs, passed):
    programs["child"] = Program(HERE)
    for number, case in cases:
        for turn in range(10):
            began = time.monotonic()
            difference = attempt(find_difference, f"/{number}.{turn}", case, programs)
            was_late = exception_change_in_place(case) and time.monotonic() > began + 1
            if difference is None or not was_late:
                break
        if difference is None:
            with passed.get_lock():
                passed.value += 1
        else:
            os.write(1, f"{case}: {difference}\n".encode())


def main():
    cases = list(enumerate(all_cases()))[:: int(STRIDE)]
    passed = FORK.Value("i")
    workers = []
    for i in range(WORKERS):
        programs = {"here": Program(HERE), "there": Program(THERE)}
        workers.append(FORK.Process(target=work, args=[cases[i::WORKERS], programs, passed]))
        workers[-1].start()
    for worker in workers:
        worker.join()
    print(f"{len(cases) - passed.value} differences in {len(cases)} cases")
    return passed.value != len(cases)


FORK = multiprocessing.get_context("fork")
HERE, THERE, LOCAL, LOG, STRIDE = sys.argv[1:6]
IS_CACHED = sys.argv[6:] == ["cached"]
sys.exit(main())
