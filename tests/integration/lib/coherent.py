#!/usr/bin/env python3
"""Workloads and checks for the tests of -o cache.

coherent.py own DIR ROUNDS         check that a mount sees its own changes
coherent.py delay DIR1 DIR2 MS     check that the median delay until DIR2 shows
                                   a change made in DIR1 is at most MS
coherent.py deep DIR1 DIR2 SECONDS check that DIR2 shows a rename in a very deep
                                   directory of DIR1 within SECONDS
coherent.py change DIR SEED        change names and files until killed
coherent.py stat DIR               stat all names until killed
coherent.py catch DAEMON HELPER    stop the process DAEMON at a moment when
                                   HELPER waits in a call on the mount
coherent.py equal SECONDS DIR...   check that all DIRs agree within SECONDS
coherent.py count KIND N DIR...    check that N updates in each DIR, under
                                   locks of that KIND, are all counted
coherent.py relink N DIR1 DIR2     check that N links to a file in DIR2 can be
                                   made and removed while DIR1 changes the file
coherent.py refused DIR1 DIR2      check that lock requests in DIR2 time out and
                                   leave the locks as they were
"""

import errno
import fcntl
import os
import random
import re
import signal
import sys
import time
from concurrent.futures import ProcessPoolExecutor, ThreadPoolExecutor

NAMES = [f"n{i}" for i in range(8)] + ["n0/a", "n1/a", "n0/a/b", "n1/a/b"]


def own(directory, rounds):
    """Makes each change right after a stat(2) has filled the kernel cache."""
    path = directory + "/own"
    other = directory + "/other"
    os.mkdir(directory + "/sub")
    for n in range(rounds):
        assert not os.path.exists(path)
        with open(path, "w") as file:
            file.write("x" * n)
        assert os.stat(path).st_size == n
        with open(path, "a") as file:
            file.write("y")
        assert os.stat(path).st_size == n + 1
        os.chmod(path, 0o600 + n % 8)
        assert os.stat(path).st_mode & 0o777 == 0o600 + n % 8
        os.truncate(path, 3)
        assert os.stat(path).st_size == 3
        os.utime(path, ns=(n, n))
        assert os.stat(path).st_mtime_ns == n
        ino = os.stat(path).st_ino
        second = directory + "/second"
        os.link(path, second)
        assert os.stat(path).st_nlink == os.stat(second).st_nlink == 2
        with open(second, "a") as file:
            file.write("z")
        assert os.stat(path).st_size == os.stat(second).st_size == 4
        os.unlink(second)
        assert os.stat(path).st_nlink == 1
        with open(other, "w") as file:
            file.write("other")
        assert os.stat(other).st_ino != ino
        os.rename(path, other)
        assert os.stat(other).st_ino == ino
        assert not os.path.exists(path)
        moved = directory + "/sub/moved"
        os.rename(other, moved)
        assert os.stat(moved).st_ino == ino
        assert os.listdir(directory + "/sub") == ["moved"]
        os.unlink(moved)
        assert not os.path.exists(moved)
    os.rmdir(directory + "/sub")
    assert not os.path.exists(directory + "/sub")


def wait_for(path, wanted):
    """Returns the milliseconds until stat(2) satisfies `wanted`."""
    begin = time.monotonic()
    while not wanted(os.stat(path)):
        assert time.monotonic() - begin < 60, path
        time.sleep(0.001)
    return (time.monotonic() - begin) * 1000


def delay(here, there, limit_ms):
    delays = []
    for n in range(20):
        with open(here + "/delay", "a") as file:
            file.write("x")
        delays.append(wait_for(there + "/delay",
                               lambda st: st.st_size == n + 1))
        with open(here + "/other", "w") as file:
            file.write("other")
        ino = os.stat(here + "/other").st_ino
        os.rename(here + "/other", here + "/name")
        if n > 0:
            delays.append(wait_for(there + "/name",
                                   lambda st: st.st_ino == ino))
        for path in there + "/delay", there + "/name":
            for _ in range(3):
                os.stat(path)  # Fill the kernel cache.
    delays.sort()
    print("ms:", *(f"{d:.1f}" for d in delays))
    assert delays[len(delays) // 2] <= limit_ms


def deep(here, there, seconds):
    name = "d" * 255
    one, two = os.open(here, os.O_PATH), os.open(there, os.O_PATH)
    for _ in range(20):
        os.mkdir(name, dir_fd=one)
        one, two = (os.open(name, os.O_PATH, dir_fd=fd) for fd in (one, two))
    os.mknod("old", dir_fd=one)
    os.stat("old", dir_fd=two)
    os.rename("old", "new", src_dir_fd=one, dst_dir_fd=one)
    deadline = time.monotonic() + seconds
    while os.access("old", os.F_OK, dir_fd=two):
        assert time.monotonic() < deadline
        time.sleep(0.01)


def change(directory, seed):
    r = random.Random(seed)
    while True:
        name = f"{directory}/{r.choice(NAMES)}"
        other = f"{directory}/{r.choice(NAMES)}"
        try:
            what = r.randrange(7)
            if what == 0:
                with open(name, "a") as file:
                    file.write("x" * r.randrange(1, 100))
            elif what == 1:
                with open(name, "w") as file:
                    file.write("y" * r.randrange(100))
            elif what == 2:
                os.rename(name, other)
            elif what == 3:
                os.unlink(name)
            elif what == 4:
                os.chmod(name, r.randrange(0o700, 0o777))
            elif what == 5:
                os.mkdir(name)
            else:
                os.rmdir(name)
        except OSError:
            pass


def stat_all(directory):
    """Returns the attributes of each name, or None if it does not exist."""
    found = {}
    for name in NAMES + ["."]:
        try:
            st = os.stat(f"{directory}/{name}")
            found[name] = (st.st_ino, st.st_mode, st.st_size, st.st_nlink,
                           st.st_mtime_ns, st.st_ctime_ns)
        except (FileNotFoundError, NotADirectoryError):
            found[name] = None
    return found


def stat_forever(directory):
    while True:
        try:
            stat_all(directory)
        except OSError:
            pass
        time.sleep(0.001)  # Let other processes run.


def catch(daemon, helper):
    while True:
        os.kill(daemon, signal.SIGSTOP)
        time.sleep(0.01)
        with open(f"/proc/{helper}/wchan") as file:
            if re.search("request_wait|rwsem|filename_create", file.read()):
                return
        os.kill(daemon, signal.SIGCONT)
        time.sleep(0.01)


def equal(seconds, directories):
    """Polls with plain stat(2), which does not refresh the kernel cache."""
    deadline = time.monotonic() + seconds
    while True:
        all_stats = [stat_all(directory) for directory in directories]
        wrong = [d for d, s in zip(directories, all_stats)
                 if s != all_stats[0]]
        if not wrong:
            return
        if time.monotonic() > deadline:
            for directory, what in zip(directories, all_stats):
                print(directory, what)
            sys.exit(1)
        time.sleep(0.02)


def try_lock(lock, fd, how):
    try:
        lock(fd, how | fcntl.LOCK_NB)
    except BlockingIOError:
        return False
    return True


def increment(kind, rounds, directory):
    """Replaces "serial" and appends to "log", whose size must match it."""
    lock = fcntl.flock if "flock" in kind else fcntl.lockf
    with open(directory + "/lock", "r+") as fd:
        for _ in range(rounds):
            if kind.startswith("try_"):
                while not try_lock(lock, fd, fcntl.LOCK_EX):
                    time.sleep(0.001)
            else:
                lock(fd, fcntl.LOCK_EX)
            with open(directory + "/serial") as file:
                serial = int(file.read())
            assert os.stat(directory + "/log").st_size == serial
            with open(directory + "/new", "w") as file:
                file.write(str(serial + 1))
            with open(directory + "/log", "a") as file:
                file.write("x")
            os.rename(directory + "/new", directory + "/serial")
            lock(fd, fcntl.LOCK_UN)


def increment_under_lock_file(kind, rounds, directory):
    """Replaces "serial" while it owns a name, as git and many scripts do."""
    owned = directory + "/owned"
    create, remove = {
        "mkdir": (os.mkdir, os.rmdir),
        "excl": (lambda path: open(path, "x").close(), os.unlink),
        "link": (lambda path: os.link(directory + "/lock", path), os.unlink),
    }[kind]
    for _ in range(rounds):
        while True:
            try:
                create(owned)
                break
            except FileExistsError:
                time.sleep(0.001)
        with open(directory + "/serial") as file:
            serial = int(file.read())
        with open(directory + "/new", "w") as file:
            file.write(str(serial + 1))
        os.rename(directory + "/new", directory + "/serial")
        remove(owned)


def relink(rounds, there, here):
    def link_and_unlink():
        for _ in range(rounds):
            os.link(here + "/source", here + "/link")
            os.unlink(here + "/link")

    with open(there + "/source", "w") as file:
        file.write("x")
    time.sleep(0.5)  # With -o inotify, a new name is not cached at once.
    os.stat(here + "/source")
    with ThreadPoolExecutor(1) as pool, open(there + "/source", "r+") as file:
        job = pool.submit(link_and_unlink)
        while not job.done():
            os.pwrite(file.fileno(), b"y", 0)
        job.result()


def count(kind, rounds, directories):
    work = increment if "lock" in kind else increment_under_lock_file
    for name, text in ("lock", ""), ("log", ""), ("serial", "0"):
        with open(f"{directories[0]}/{name}", "w") as file:
            file.write(text)
    with ProcessPoolExecutor(len(directories)) as pool:
        for job in [pool.submit(work, kind, rounds, directory)
                    for directory in directories]:
            job.result()
    with open(directories[0] + "/lock") as lock:
        fcntl.flock(lock, fcntl.LOCK_SH)
        with open(directories[0] + "/serial") as file:
            serial = int(file.read())
            assert serial == rounds * len(directories), serial


def refused(there, here):
    """Takes some locks, and requests more after SIGUSR1."""
    shared, exclusive = fcntl.LOCK_SH, fcntl.LOCK_EX
    flock, lockf = fcntl.flock, fcntl.lockf
    # The call, the lock before it, the request, and the lock afterwards.
    cases = [
        (flock, None, exclusive, None),
        (flock, None, shared | fcntl.LOCK_NB, None),
        (flock, shared, exclusive, shared),
        (flock, exclusive, exclusive, exclusive),
        (flock, exclusive, shared, shared),
        (lockf, None, exclusive | fcntl.LOCK_NB, None),
        (lockf, shared, exclusive, shared),
        (lockf, exclusive, shared, shared),
    ]

    def request(fd, other, case):
        lock, before, wanted, after = case
        try:
            lock(fd, wanted)
            assert (before, wanted) == (exclusive, shared), case
        except OSError as error:
            assert error.errno == errno.ETIMEDOUT, (case, error)
            assert (before, wanted) != (exclusive, shared), case
        assert try_lock(lock, other, shared) == (after != exclusive), case
        assert try_lock(lock, other, exclusive) == (after is None), case

    fds, others = [], []
    for i, (lock, before, _, _) in enumerate(cases):
        others.append(os.open(f"{there}/lock{i}", os.O_RDWR | os.O_CREAT))
        os.fsync(others[i])
        fds.append(os.open(f"{here}/lock{i}", os.O_RDWR))
        if before is not None:
            lock(fds[i], before)
    print("ready", flush=True)
    signal.sigwait([signal.SIGUSR1])
    with ThreadPoolExecutor(len(cases)) as pool:
        list(pool.map(request, fds, others, cases))


def main():
    what, *arguments = sys.argv[1:]
    if what == "own":
        own(arguments[0], int(arguments[1]))
    elif what == "delay":
        delay(arguments[0], arguments[1], float(arguments[2]))
    elif what == "deep":
        deep(arguments[0], arguments[1], float(arguments[2]))
    elif what == "change":
        change(arguments[0], int(arguments[1]))
    elif what == "stat":
        stat_forever(arguments[0])
    elif what == "catch":
        catch(int(arguments[0]), int(arguments[1]))
    elif what == "equal":
        equal(float(arguments[0]), arguments[1:])
    elif what == "count":
        count(arguments[0], int(arguments[1]), arguments[2:])
    elif what == "relink":
        relink(int(arguments[0]), arguments[1], arguments[2])
    elif what == "refused":
        signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGUSR1])
        refused(arguments[0], arguments[1])
    else:
        sys.exit(f"unknown: {what}")


main()
