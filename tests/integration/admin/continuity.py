#!/usr/bin/env python3
"""The cases of admin/reload.sh: what programs see when a daemon is replaced.

Usage: continuity.py reload|crash HERE THERE PID WORK [inotify]
       continuity.py reload|crash

Each case is a generator that gets its own directory on the mount HERE, whose
daemon is replaced, and on the mount THERE. It runs up to its first `yield`
before that happens, and up to its second while no daemon serves HERE. PID is
the process to signal. WORK has the files of hold_start in keeper_lib.sh.

Writes WORK/CASE.result for each case. Without a mount, lists the cases.
"""

import ctypes
import errno
import fcntl
import json
import mmap
import os
import select
import signal
import stat
import struct
import sys
import threading
import time
import traceback

sys.path.insert(0, sys.path[0] + "/../lib")
from errnos import fails

LIMIT = 60 * int(os.environ.get("TIME_FACTOR", "1"))
CASES = {"reload": [], "crash": []}


def after(*kinds):
    def register(case):
        for kind in kinds:
            CASES[kind].append(case)
        return case
    return register


def put(path, data):
    with open(path, "wb") as file:
        file.write(data)


def value(path):
    with open(path, "rb") as file:
        return file.read()


def equal(found, expected):
    assert found == expected, f"found {found!r}, expected {expected!r}"


def until(condition):
    deadline = time.monotonic() + LIMIT
    while not condition():
        assert time.monotonic() < deadline, "timed out"
        time.sleep(0.01)


def control(directory, name):
    return os.path.join(os.path.dirname(directory), name)


def create(path, flags=os.O_RDWR):
    return os.open(path, flags | os.O_CREAT, 0o644)


class Call(threading.Thread):
    """Makes a call that blocks."""

    def __init__(self, call, *arguments):
        super().__init__(daemon=True)
        self.call = lambda: call(*arguments)
        self.start()

    def run(self):
        self.outcome = [self.call()]

    def result(self):
        self.join(LIMIT)
        return self.outcome[0]


def waiters(path):
    """Counts the requests that wait for the file."""
    locks = json.loads(value(control(os.path.dirname(path), ".locks")))["locks"]
    ino = os.stat(path).st_ino
    return sum(lock["waiting"] for lock in locks if lock["inode"] == ino)


# ---- Files ------------------------------------------------------------


@after("reload")
def open_files_continue(a, b):
    put(a + "/k", b"abcdef")
    reader = os.open(a + "/k", os.O_RDONLY)
    appender = os.open(a + "/k", os.O_WRONLY | os.O_APPEND)
    equal(os.read(reader, 3), b"abc")
    yield
    yield
    os.write(appender, b"g")
    equal(os.read(reader, 9), b"defg")
    os.close(appender)
    equal(value(b + "/k"), b"abcdefg")


@after("reload")
def a_reader_never_mixes_two_values(a, b):
    put(a + "/k", b"old old")
    part, whole = (os.open(a + "/k", os.O_RDONLY) for _ in range(2))
    equal((os.read(part, 4), os.read(whole, 99)), (b"old ", b"old old"))
    yield
    put(b + "/k", b"new new new")
    yield
    fails(errno.ESTALE, os.read, part, 99)
    equal(os.read(whole, 99), b"")
    equal(os.pread(whole, 99, 0), b"new new new")


@after("reload")
def removed_files_stay_usable(a, b):
    put(a + "/k", b"abc")
    os.mkfifo(a + "/fifo")
    os.mkdir(a + "/dir", 0o750)
    fd, fifo = (os.open(a + name, os.O_RDWR) for name in ("/k", "/fifo"))
    directory = os.open(a + "/dir", os.O_RDONLY)
    os.unlink(a + "/k")
    os.unlink(a + "/fifo")
    os.rmdir(a + "/dir")
    put(a + "/closed", b"x")
    closed = os.open(a + "/closed", os.O_PATH)
    os.unlink(a + "/closed")
    yield
    yield

    def is_swept():
        os.chmod(a, 0o755)  # Drops cached attributes, and starts a sweep.
        try:
            os.getxattr(f"/proc/self/fd/{closed}", "user.none")
        except OSError as error:
            return error.errno == errno.ESTALE

    until(is_swept)
    os.pwrite(fd, b"d", 3)
    equal(os.pread(fd, 9, 0), b"abcd")
    assert stat.S_ISFIFO(os.fstat(fifo).st_mode)
    equal(os.fstat(directory).st_mode, stat.S_IFDIR | 0o750)


@after("reload")
def an_expired_file_is_not_renewed(a, b):
    put(a + "/k", b"abc")
    fd = os.open(a + "/k", os.O_RDWR)
    os.setxattr(fd, "user.huffleraft.ttl", b"1s")
    until(lambda: not os.path.exists(a + "/k"))
    yield
    yield
    equal(os.pread(fd, 9, 0), b"abc")
    fails(errno.ESTALE, os.write, fd, b"d")


@after("reload")
def a_truncation_stays_deferred(a, b):
    put(a + "/k", b"old")
    put(a + "/empty", b"old")
    fd = os.open(a + "/k", os.O_WRONLY | os.O_TRUNC)
    empty = os.open(a + "/empty", os.O_WRONLY | os.O_TRUNC)
    yield
    yield
    equal(os.fstat(fd).st_size, 0)
    equal((value(b + "/k"), value(b + "/empty")), (b"old", b"old"))
    os.write(fd, b"n")
    os.fsync(empty)
    equal((value(b + "/k"), value(b + "/empty")), (b"n", b""))


@after("reload")
def an_alias_keeps_its_file(a, b):
    fd = create(a + "/k", os.O_WRONLY | os.O_APPEND)
    put(b + "/k", b"1")
    os.write(fd, b"2")
    yield
    yield
    os.write(fd, b"3")
    equal((os.fstat(fd).st_size, value(b + "/k")), (3, b"123"))


@after("reload")
def an_ephemeral_file_stays(a, b):
    put(a + "/k", b"here")
    os.setxattr(a + "/k", "user.huffleraft.ephemeral", b"")
    yield
    yield
    put(a + "/other", b"x")  # A new session would have begun by now.
    equal(value(b + "/k"), b"here")


@after("reload")
def a_listing_returns_each_name_once(a, b):
    names = sorted(f"{i:03}" + "x" * 200 for i in range(60))
    for name in names:
        os.mkfifo(f"{b}/{name}")
    listing = os.scandir(a)
    seen = [next(listing).name]
    members = os.open(control(a, ".join"), os.O_RDONLY)
    member = os.open(os.listdir(members)[0], os.O_RDONLY, dir_fd=members)
    yield
    os.unlink(f"{b}/{names[0]}")
    yield
    equal(seen + [entry.name for entry in listing], names)
    equal(len(os.listdir(members)), 3)
    equal(os.read(os.open("role", os.O_RDONLY, dir_fd=member), 9), b"voter\n")


@after("reload")
def seekdir_finds_its_name(a, b):
    libc = ctypes.CDLL(None)
    libc.opendir.restype = libc.readdir.restype = ctypes.c_void_p
    libc.telldir.restype = ctypes.c_long
    for name in "bcde":
        os.mkfifo(f"{b}/{name}")
    listing = ctypes.c_void_p(libc.opendir(a.encode()))

    def next_name():
        return ctypes.string_at(libc.readdir(listing) + 19)  # d_name

    equal([next_name() for _ in range(4)], [b".", b"..", b"b", b"c"])
    place = libc.telldir(listing)
    yield
    os.mkfifo(b + "/a")
    yield
    libc.seekdir(listing, ctypes.c_long(place))
    equal(next_name(), b"d")


# ---- The kernel's caches ----------------------------------------------


@after("reload", "crash")
def a_mapping_follows_changes(a, b):
    put(a + "/k", b"one")
    with open(a + "/k", "rb") as file:
        pages = mmap.mmap(file.fileno(), 0, mmap.MAP_PRIVATE, mmap.PROT_READ)
    equal(pages[:], b"one")
    yield
    put(b + "/k", b"two")
    yield
    until(lambda: pages[:] == b"two")
    put(b + "/k", b"six")
    until(lambda: pages[:] == b"six")


@after("reload")
def a_dirty_mapping_is_written(a, b):
    put(a + "/k", b"old")
    try:
        pages = mmap.mmap(os.open(a + "/k", os.O_RDWR), 0)
    except OSError as error:  # Linux before 6.6 has no shared mappings here.
        equal(error.errno, errno.ENODEV)
        return
    pages[:] = b"new"
    yield
    yield
    pages.flush()
    equal(value(b + "/k"), b"new")


@after("reload", "crash")
def names_and_attributes_follow_changes(a, b):
    for name in ("during", "later", "mode"):
        put(f"{a}/{name}", b"x")
        os.stat(f"{a}/{name}")
    yield
    os.rename(b + "/during", b + "/moved")
    yield
    until(lambda: not os.path.exists(a + "/during"))
    os.rename(b + "/later", b + "/moved")
    os.chmod(b + "/mode", 0o600)
    until(lambda: not os.path.exists(a + "/later"))
    until(lambda: os.stat(a + "/mode").st_mode & 0o777 == 0o600)


@after("reload", "crash")
def inotify_misses_nothing(a, b):
    if "inotify" not in sys.argv:
        return
    created, deleted = 0x100, 0x200
    libc = ctypes.CDLL(None)
    put(b + "/old", b"x")
    fd = libc.inotify_init1(os.O_NONBLOCK)
    assert libc.inotify_add_watch(fd, a.encode(), created | deleted) >= 0
    seen = set()

    def has_seen(*expected):
        data = os.read(fd, 4096) if select.select([fd], [], [], 0)[0] else b""
        while data:
            _, mask, _, size = struct.unpack("iIII", data[:16])
            seen.add((mask, data[16:16 + size].rstrip(b"\0")))
            data = data[16 + size:]
        return seen.issuperset(expected)

    yield
    os.unlink(b + "/old")
    put(b + "/during", b"x")
    yield
    put(b + "/later", b"x")
    until(lambda: has_seen((deleted, b"old"), (created, b"during"),
                           (created, b"later")))


# ---- Locks ------------------------------------------------------------


@after("reload")
def locks_are_held_until_they_are_released(a, b):
    locks = {"/flock": fcntl.flock, "/fcntl": fcntl.lockf}
    held = {name: create(a + name) for name in locks}
    for name, lock in locks.items():
        lock(held[name], fcntl.LOCK_EX)
    yield
    yield
    for name, lock in locks.items():
        os.write(held[name], b"x")
        other = create(b + name)
        fails(errno.EAGAIN, lock, other, fcntl.LOCK_EX | fcntl.LOCK_NB)
        if lock is fcntl.flock:  # A new owner must not get the holder's ID.
            fails(errno.EAGAIN, lock, create(a + name),
                  fcntl.LOCK_EX | fcntl.LOCK_NB)
        os.close(held[name])
        Call(lock, other, fcntl.LOCK_EX).result()


@after("reload")
def a_waiter_keeps_its_place(a, b):
    holder, second = create(b + "/k"), create(b + "/k")
    fcntl.flock(holder, fcntl.LOCK_EX)
    first = create(a + "/k")
    first_wait = Call(fcntl.flock, first, fcntl.LOCK_EX)
    until(lambda: waiters(b + "/k") == 1)
    second_wait = Call(fcntl.flock, second, fcntl.LOCK_EX)
    until(lambda: waiters(b + "/k") == 2)
    yield
    yield
    equal(waiters(a + "/k"), 2)
    assert first_wait.is_alive()
    os.close(holder)
    first_wait.result()
    assert second_wait.is_alive()
    os.close(first)
    second_wait.result()


@after("reload")
def a_grant_during_the_pause_arrives(a, b):
    holder = create(b + "/k")
    fcntl.lockf(holder, fcntl.LOCK_EX)
    wait = Call(fcntl.lockf, create(a + "/k"), fcntl.LOCK_EX)
    until(lambda: waiters(b + "/k") == 1)
    yield
    fcntl.lockf(holder, fcntl.LOCK_UN)
    yield
    wait.result()
    fails(errno.EAGAIN, fcntl.lockf, holder, fcntl.LOCK_EX | fcntl.LOCK_NB)


@after("reload")
def a_signal_still_ends_a_wait(a, b):
    libc = ctypes.CDLL(None, use_errno=True)
    fcntl.flock(create(b + "/k"), fcntl.LOCK_EX)
    signal.signal(signal.SIGUSR1, lambda *_: None)
    fd = create(a + "/k")
    wait = Call(lambda: (libc.flock(fd, fcntl.LOCK_EX), ctypes.get_errno()))
    until(lambda: waiters(b + "/k") == 1)
    yield
    signal.pthread_kill(wait.ident, signal.SIGUSR1)
    yield
    equal(wait.result(), (-1, errno.EINTR))
    equal(waiters(b + "/k"), 0)


@after("reload")
def a_wal_index_stays_on_one_node(a, b):
    fd = create(a + "/db-shm", os.O_RDWR | os.O_EXCL)
    fcntl.lockf(create(b + "/db-shm"), fcntl.LOCK_SH, 1, 128)
    yield
    yield
    fails(errno.EBUSY, fcntl.lockf, fd, fcntl.LOCK_SH, 1, 128)


# ---- Control files ----------------------------------------------------


def read_watch(fd, last, text=b""):
    """Reads up to the path `last`, and checks that no revision is missing."""
    while last.encode() + b"\n" not in text:
        text += os.read(fd, 4096)
    lines = [line.split() for line in text.splitlines()]
    revisions = [int(line[0]) for line in lines]
    equal(revisions, list(range(revisions[0], revisions[0] + len(lines))))
    assert all(line[1] not in (b"gap", b"offline") for line in lines), text


@after("reload")
def a_slow_watcher_misses_nothing(a, b):
    fd = os.open(control(a, ".watch"), os.O_RDONLY)
    os.mkdir(b + "/before")
    half = os.read(fd, 4)
    yield
    yield
    os.mkdir(b + "/end")
    Call(read_watch, fd, os.path.basename(b) + "/end", half).result()


@after("reload")
def a_reader_of_the_history_goes_on(a, b):
    fd = os.open(control(a, ".ctl/events"), os.O_RDONLY)
    start = os.read(fd, 4)
    yield
    yield
    with open(fd, "rb") as file:
        text = start + file.read()
    assert os.path.basename(a).encode() in text, text
    assert (b"\n" + value(control(a, ".ctl/events"))).endswith(b"\n" + text)


@after("reload")
def a_blocked_watcher_goes_on(a, b):
    fd = os.open(control(a, ".watch"), os.O_RDONLY)
    reader = Call(read_watch, fd, os.path.basename(b) + "/during")
    yield
    yield
    os.mkdir(b + "/during")
    reader.result()


@after("reload")
def a_poller_goes_on(a, b):
    fd = os.open(control(a, ".watch"), os.O_RDONLY | os.O_NONBLOCK)
    poller = select.epoll()
    poller.register(fd, select.EPOLLIN | select.EPOLLET)

    def read_all(text=b""):
        while b"/polled\n" not in text:
            try:
                text += os.read(fd, 65536)
            except BlockingIOError:
                poller.poll()

    reader = Call(read_all)
    yield
    yield
    os.mkdir(b + "/polled")
    reader.result()


@after("crash")
def a_poller_is_woken(a, b):
    fd = os.open(control(a, ".watch"), os.O_RDWR | os.O_NONBLOCK)
    os.write(fd, b"from 999999999\n")
    poller = select.epoll()
    poller.register(fd, select.EPOLLIN)
    wait = Call(poller.poll)
    yield
    yield
    assert wait.result()[0][1] & select.EPOLLERR
    fails(errno.ESTALE, os.read, fd, 99)


@after("reload")
def control_files_continue(a, b):
    document = json.dumps({"put": [{"path": os.path.basename(a) + "/k",
                                    "value": "v"}]}).encode()
    status = os.open(control(a, ".status"), os.O_RDONLY)
    start = os.read(status, 2)
    txn, refused = (os.open(control(a, ".txn"), os.O_WRONLY) for _ in range(2))
    os.write(txn, document[:20])
    fails(errno.EINVAL, os.write, refused, b'{"nonsense": 1}')
    backup = os.open(control(a, ".snapshot"), os.O_RDONLY)
    os.read(backup, 8)
    yield
    yield
    assert b"\nstate: " in start + os.read(status, 9999)
    os.write(txn, document[20:])
    equal(value(b + "/k"), b"v")
    fails(errno.EINVAL, os.write, refused, document)
    fails(errno.ESTALE, os.read, backup, 8)


@after("crash")
def old_descriptors_are_stale(a, b):
    put(a + "/k", b"old")
    fd = os.open(a + "/k", os.O_RDWR | os.O_TRUNC)
    directory = os.open(a, os.O_RDONLY)
    yield
    yield
    fresh = [os.open(a + "/k", os.O_RDWR) for _ in range(50)]
    fails(errno.ESTALE, os.write, fd, b"x")
    assert b"restarted" in value(control(a, ".error"))
    fails(errno.ESTALE, os.read, fd, 9)
    fails(errno.ESTALE, os.close, fd)
    fails(errno.ESTALE, os.listdir, directory)
    equal(os.read(fresh[0], 9), b"old")


@after("crash")
def a_stale_close_undoes_no_write(a, b):
    fd = os.open(a + "/k", os.O_WRONLY | os.O_CREAT | os.O_TRUNC)
    os.write(fd, b"applied")
    yield
    yield
    fails(errno.ESTALE, os.close, fd)
    equal(value(b + "/k"), b"applied")


# It is last, so that the timer has not created the file yet.
@after("reload")
def a_new_file_keeps_its_inode(a, b):
    fd = create(a + "/k", os.O_WRONLY | os.O_TRUNC)
    ino = os.fstat(fd).st_ino
    yield
    yield
    os.write(fd, b"v")
    equal((os.stat(b + "/k").st_ino, value(b + "/k")), (ino, b"v"))


def run(kind, here, there, pid, work):
    running = {}
    errors = {}

    def advance(name):
        try:
            next(running[name], None)
        except Exception:
            errors.setdefault(name, traceback.format_exc())

    for case in CASES[kind]:
        name = case.__name__
        directory = f"/{name}-{os.getpid()}"
        os.mkdir(here + directory)
        running[name] = case(here + directory, there + directory)
        advance(name)
    os.kill(int(pid), signal.SIGHUP if kind == "reload" else signal.SIGKILL)
    until(lambda: os.path.exists(work + "/held"))
    for name in running:
        advance(name)
    put(work + "/go", b"")
    for name in running:
        advance(name)
        put(f"{work}/{name}.result", errors.get(name, "ok").encode())


if len(sys.argv) == 2:
    print(*(case.__name__ for case in CASES[sys.argv[1]]))
else:
    run(*sys.argv[1:6])
