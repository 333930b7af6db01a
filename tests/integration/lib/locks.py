#!/usr/bin/env python3
"""Lock operations and test cases that flock(1) cannot express.

Usage: locks.py COMMAND ARGUMENT...

COMMANDS, at the end, maps each command to a function. The arguments `a` and `b`
are the same file on two mounts, or on one. A command prints what happened and
fails if an expectation is not met.
"""

import errno
import fcntl
import mmap
import os
import signal
import struct
import sys
import time

OFD_GETLK, OFD_SETLK, OFD_SETLKW = 36, 37, 38
KINDS = {"posix": (fcntl.F_SETLK, fcntl.F_SETLKW),
         "ofd": (OFD_SETLK, OFD_SETLKW)}
TYPES = {"shared": fcntl.F_RDLCK, "exclusive": fcntl.F_WRLCK,
         "unlock": fcntl.F_UNLCK}
FLOCKS = {"shared": fcntl.LOCK_SH, "exclusive": fcntl.LOCK_EX,
          "unlock": fcntl.LOCK_UN}


class Alarm(Exception):
    pass


def say(text):
    print(text, flush=True)


def opened(path):
    return os.open(path, os.O_RDWR | os.O_CREAT, 0o644)


def lock(fd, kind, type_, wait=True, start=0, length=0):
    if kind == "flock":
        fcntl.flock(fd, FLOCKS[type_] | (0 if wait else fcntl.LOCK_NB))
    else:
        fcntl.fcntl(fd, KINDS[kind][1 if wait else 0],
                    struct.pack("hhqqi4x", TYPES[type_], 0, start, length, 0))


def getlk(fd, type_, start=0, length=0, command=fcntl.F_GETLK):
    answer = fcntl.fcntl(fd, command, struct.pack(
        "hhqqi4x", TYPES[type_], 0, start, length, 0))
    return struct.unpack("hhqqi4x", answer)


def is_busy(fd, kind, type_, start=0, length=0):
    try:
        lock(fd, kind, type_, False, start, length)
    except OSError as error:
        assert error.errno in (errno.EAGAIN, errno.EACCES), error
        return True
    return False


def until(condition, seconds=60):
    deadline = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > deadline:
            raise SystemExit("timed out")
        time.sleep(0.005)


def waits(pid):
    """Returns true if the process is blocked in a FUSE request."""
    with open(f"/proc/{pid}/wchan") as f:
        where = f.read()
    return "fuse" in where or where.startswith("request_wait")


def will_wait():
    """Announces that this child's next call will block."""
    os.write(ABOUT_TO_WAIT[1], b"x")


def until_waits(pid):
    """Waits until the child blocks in the call that it announced."""
    os.read(ABOUT_TO_WAIT[0], 1)
    until(lambda: waits(pid))


ABOUT_TO_WAIT = os.pipe()


def run(function, *arguments):
    """Runs the function in a child process and returns its pid."""
    pid = os.fork()
    if pid != 0:
        return pid
    status = 1
    try:
        function(*arguments)
        status = 0
    except BaseException as error:  # Also SystemExit.
        say(f"{function.__name__}{arguments}: {error!r}")
    os._exit(status)


def must_end(pid, status=0):
    found = os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])
    if found != status:
        raise SystemExit(f"status {found}, expected {status}")


def alarm_in(seconds):
    def handler(*_):
        raise Alarm()
    signal.signal(signal.SIGALRM, handler)
    signal.setitimer(signal.ITIMER_REAL, seconds)


def hold(path, kind, type_="exclusive"):
    """Takes the lock, prints "locked", and holds it until killed."""
    fd = opened(path)
    lock(fd, kind, type_)
    say("locked")
    signal.pause()


def try_(path, kind, type_="exclusive"):
    """Prints "locked" or "busy"."""
    say("busy" if is_busy(opened(path), kind, type_) else "locked")


def take(path, kind, text=None):
    """Prints "waits" if it blocks, then "locked", and writes any `text`."""
    fd = opened(path)
    pid = os.getpid()
    if is_busy(fd, kind, "exclusive"):
        run(report_waiting, pid)
    lock(fd, kind, "exclusive")
    say("locked")
    if text is not None:
        os.ftruncate(fd, 0)
        os.pwrite(fd, text.encode() + b"\n", 0)


def report_waiting(pid):
    until(lambda: waits(pid))
    say("waits")


def queue(n, *mounts):
    """Checks that n waiters, spread over the mounts, are served in order."""
    n = int(n)
    log = mounts[0] + "/queue.log"
    first = opened(mounts[0] + "/queue")
    lock(first, "flock", "exclusive")

    def take_turn(number, mount):
        fd = opened(mount + "/queue")
        will_wait()
        lock(fd, "flock", "exclusive")
        line = os.open(mount + "/queue.log",
                       os.O_WRONLY | os.O_APPEND | os.O_CREAT, 0o644)
        os.write(line, b"%d\n" % number)

    children = []
    for i in range(n):
        mount = mounts[i % len(mounts)]
        pid = run(take_turn, i, mount)
        until_waits(pid)
        for _ in range(2):  # These commit after the waiter's lock request.
            with open(mount + f"/queue.{i % len(mounts)}", "w") as f:
                f.write("x")
        children.append(pid)
    lock(first, "flock", "unlock")
    for pid in children:
        must_end(pid)
    with open(log) as f:
        found = [int(line) for line in f]
    if found != list(range(n)):
        raise SystemExit(f"served: {found}")


def ranges(a, b, kind):
    """Ranges of two owners exclude each other where they overlap."""
    fd = opened(a)
    lock(fd, kind, "exclusive", False, 0, 30)
    lock(fd, kind, "unlock", False, 10, 10)

    def other():
        os.close(fd)
        two = opened(b)
        assert not is_busy(two, kind, "exclusive", 10, 10)
        assert is_busy(two, kind, "shared", 9, 1)
        assert is_busy(two, kind, "shared", 20, 0)
        lock(two, kind, "unlock")
        begin = time.monotonic()
        will_wait()
        lock(two, kind, "exclusive", True, 5, 20)
        assert time.monotonic() - begin > 0.1

    pid = run(other)
    until_waits(pid)
    time.sleep(0.2)
    lock(fd, kind, "unlock", False, 0, 9)
    os.close(fd)  # Releases the remaining ranges.
    must_end(pid)


def upgrade(a, b, kind):
    """A sole holder can upgrade its lock, and any holder can downgrade it."""
    one = opened(a)
    lock(one, kind, "shared", False)
    lock(one, kind, "exclusive", False)

    def other():
        two = opened(b)
        assert is_busy(two, kind, "shared"), "it was exclusive"
        will_wait()
        lock(two, kind, "shared")
        assert is_busy(two, kind, "exclusive"), "it is shared"

    pid = run(other)
    until_waits(pid)
    lock(one, kind, "shared", False)
    must_end(pid)
    lock(one, kind, "exclusive")


def both_upgrade(a, b):
    """Two holders of a shared lock both upgrade, and each succeeds in turn."""
    ready, go = os.pipe(), os.pipe()

    def one(path):
        fd = opened(path)
        lock(fd, "flock", "shared")
        os.write(ready[1], b"x")
        os.read(go[0], 1)
        lock(fd, "flock", "exclusive")
        time.sleep(0.05)

    children = [run(one, a), run(one, b)]
    for _ in children:
        os.read(ready[0], 1)
    os.write(go[1], b"xx")
    for pid in children:
        must_end(pid)


def who(a, b, is_far):
    """F_GETLK reports the range, and the pid only for a local holder."""
    fd = opened(a)
    lock(fd, "posix", "exclusive", False, 5, 10)

    def other(parent):
        found = getlk(opened(b), "shared", 0, 8)
        pid = 0 if is_far == "far" else parent
        assert found == (fcntl.F_WRLCK, 0, 5, 10, pid), found
        assert getlk(opened(b), "shared", 0, 5)[0] == fcntl.F_UNLCK

    must_end(run(other, os.getpid()))
    assert getlk(fd, "exclusive")[0] == fcntl.F_UNLCK  # Ignores own locks.


def ofd(a, b):
    """OFD locks of two descriptions conflict, even within one process."""
    one, two = opened(a), opened(a)
    lock(one, "ofd", "exclusive", False)
    assert is_busy(two, "ofd", "shared")
    assert is_busy(opened(b), "posix", "shared")
    assert getlk(two, "shared", command=OFD_GETLK)[0] == fcntl.F_WRLCK
    os.close(opened(a))  # Closing another one changes nothing.
    assert is_busy(two, "ofd", "shared")
    os.close(one)
    alarm_in(60)
    lock(two, "ofd", "exclusive")


def close_drops(a, b):
    """A process that closes any descriptor of the file loses its locks."""
    fd = opened(a)
    lock(fd, "posix", "exclusive", False)
    other = opened(b)
    assert run_busy(b, "posix")
    os.close(os.open(a, os.O_RDONLY))
    assert not run_busy(b, "posix")
    lock(fd, "posix", "shared", False)
    os.close(other)


def run_busy(path, kind):
    pid = os.fork()
    if pid == 0:
        os._exit(7 if is_busy(opened(path), kind, "exclusive") else 0)
    status = os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])
    assert status in (0, 7), status
    return status == 7


def interrupt(a, b, kind):
    """A signal cancels a wait, and the request then blocks no other."""
    fd = opened(a)
    lock(fd, kind, "shared", False)

    def other():
        mine = opened(b)
        try:
            alarm_in(0.3)
            lock(mine, kind, "exclusive")
        except Alarm:
            assert not is_busy(mine, kind, "shared")
            return
        raise SystemExit("it was granted")

    must_end(run(other))


def killed_waiter(a, b, kind):
    """A waiter that is killed leaves the queue."""
    fd = opened(a)
    lock(fd, kind, "shared", False)

    def other():
        mine = opened(b)
        will_wait()
        lock(mine, kind, "exclusive")

    pid = run(other)
    until_waits(pid)
    os.kill(pid, signal.SIGKILL)
    begin = time.monotonic()
    must_end(pid, -signal.SIGKILL)
    until(lambda: not run_shared_busy(b, kind))
    say("%.3f s" % (time.monotonic() - begin))


def run_shared_busy(path, kind):
    fd = opened(path)
    busy = is_busy(fd, kind, "shared") if kind != "posix" else False
    os.close(fd)
    return busy


def killed_holder(a, b, kind):
    """The locks of a killed process are released within a second."""
    ready = os.pipe()

    def holder():
        fd = opened(a)
        lock(fd, kind, "exclusive", False)
        os.write(ready[1], b"x")
        signal.pause()

    pid = run(holder)
    os.read(ready[0], 1)
    fd = opened(b)
    assert is_busy(fd, kind, "shared")
    begin = time.monotonic()
    os.kill(pid, signal.SIGKILL)
    must_end(pid, -signal.SIGKILL)
    alarm_in(60)
    lock(fd, kind, "shared")
    took = time.monotonic() - begin
    say("%.3f s" % took)
    assert took < 1


def no_deadlock(a, b):
    """Two processes that wait for each other block without EDEADLK."""

    def other():
        fd = opened(b)
        lock(fd, "posix", "exclusive", False, 10, 10)
        will_wait()
        lock(fd, "posix", "exclusive", True, 0, 10)

    fd = opened(a)
    lock(fd, "posix", "exclusive", False, 0, 10)
    pid = run(other)
    until_waits(pid)
    try:
        alarm_in(0.5)
        lock(fd, "posix", "exclusive", True, 10, 10)
        raise SystemExit("it was granted")
    except Alarm:
        pass
    lock(fd, "posix", "unlock")
    must_end(pid)


def with_file(mount, times):
    """Increments a counter under a lock whose file each holder removes."""
    path = mount + "/removed"
    for _ in range(int(times)):
        while True:
            fd = opened(path)
            lock(fd, "flock", "exclusive")
            try:
                if os.fstat(fd).st_ino == os.stat(path).st_ino:
                    break
            except FileNotFoundError:
                pass
            os.close(fd)
        add_one(mount + "/removed.n")
        os.unlink(path)
        os.close(fd)


def add_one(path):
    try:
        with open(path) as f:
            n = int(f.read())
    except FileNotFoundError:
        n = 0
    with open(path, "w") as f:
        f.write(str(n + 1))


def fenced(path, ready, go):
    """Holds a lock while its node is paused, then prints the result of each
    further call."""
    fd = opened(path)
    lock(fd, "flock", "exclusive")
    os.write(fd, b"first\n")
    with open(ready, "w"):
        pass
    until(lambda: os.path.exists(go))
    for what, call in (
            ("write", lambda: os.pwrite(fd, b"STALE\n", 0)),
            ("read", lambda: os.pread(fd, 10, 0)),
            ("truncate", lambda: os.ftruncate(fd, 1)),
            ("lock", lambda: lock(fd, "flock", "shared")),
            ("write", lambda: os.pwrite(fd, b"STALE\n", 0)),
            ("unlock", lambda: lock(fd, "flock", "unlock")),
            ("lock", lambda: lock(fd, "flock", "shared")),
            ("read", lambda: os.pread(fd, 20, 0))):
        try:
            found = call()
            say(f"{what} {found.decode().strip()}" if what == "read"
                else f"{what} ok")
        except OSError as error:
            say(f"{what} {errno.errorcode[error.errno]}")


def writer(path, ready, go):
    """Writes under a lock while its node is paused, and prints the result."""
    fd = opened(path)
    lock(fd, "posix", "exclusive")
    with open(ready, "w"):
        pass
    until(lambda: os.path.exists(go))
    try:
        os.pwrite(fd, b"STALE\n", 0)
        say("write ok")
    except OSError as error:
        say(f"write {errno.errorcode[error.errno]}")


def truncator(path, ready, go):
    """Holds a POSIX lock while its node is paused, then truncates the file
    without the locked descriptor, and prints each result."""
    def report(what, call, *args):
        try:
            call(*args)
            say(f"{what} ok")
        except OSError as error:
            say(f"{what} {errno.errorcode[error.errno]}")

    lock(opened(path), "posix", "exclusive")
    other = opened(path)
    os.ftruncate(other, 3)
    os.truncate(path, 2)
    with open(ready, "w"):
        pass
    until(lambda: os.path.exists(go))
    report("ftruncate", os.ftruncate, other, 1)
    report("truncate", os.truncate, path, 1)
    report("open", os.open, path, os.O_WRONLY | os.O_TRUNC)


def truncate_locked(path):
    """Truncates the file in each way, under a new POSIX lock."""
    fd, other = opened(path), opened(path)
    lock(fd, "posix", "exclusive")
    os.ftruncate(other, 3)
    os.truncate(path, 2)
    assert os.fstat(fd).st_size == 2
    os.close(os.open(path, os.O_WRONLY | os.O_TRUNC))
    until(lambda: os.stat(path).st_size == 0)


def mapper(path, ready, go):
    """Writes through a mapping while another descriptor holds the lock."""
    fd = opened(path)
    os.pwrite(fd, b"first\n", 0)
    mapping = mmap.mmap(fd, 6)
    locked = opened(path)
    lock(locked, "posix", "exclusive")
    mapping[:] = b"mine!\n"
    mapping.flush()
    with open(ready, "w"):
        pass
    until(lambda: os.path.exists(go))
    mapping[:] = b"STALE\n"
    try:
        mapping.flush()
        say("msync ok")
    except OSError as error:
        say(f"msync {errno.errorcode[error.errno]}")


def fails(path, *expected):
    """Waits for the lock and expects one of these errors."""
    fd = opened(path)
    assert is_busy(fd, "flock", "exclusive")
    run(report_waiting, os.getpid())
    begin = time.monotonic()
    try:
        lock(fd, "flock", "exclusive")
    except OSError as error:
        name = errno.errorcode[error.errno]
        say(f"{name} after %.3f s" % (time.monotonic() - begin))
        assert name in expected
        return
    raise SystemExit("it was granted")


COMMANDS = {
    "hold": hold, "try": try_, "take": take, "queue": queue, "ranges": ranges,
    "upgrade": upgrade, "both_upgrade": both_upgrade, "who": who, "ofd": ofd,
    "close_drops": close_drops, "interrupt": interrupt,
    "killed_waiter": killed_waiter, "killed_holder": killed_holder,
    "no_deadlock": no_deadlock, "with_file": with_file, "fenced": fenced,
    "writer": writer, "mapper": mapper, "fails": fails,
    "truncator": truncator, "truncate_locked": truncate_locked,
}

if __name__ == "__main__":
    COMMANDS[sys.argv[1]](*sys.argv[2:])
