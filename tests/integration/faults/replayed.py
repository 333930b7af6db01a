#!/usr/bin/env python3
"""Test cases for -o inotify that race with its helper process.

Usage: replayed.py CASE HERE THERE [ARGUMENT...]. HERE is a directory on the
node with the option, and THERE is the same directory on another node.
"""
import builtins
import ctypes
import errno
import fcntl
import itertools
import mmap
import os
import random
import select
import stat
import statistics
import struct
import subprocess
import sys
import threading
import time

HERE, THERE = sys.argv[2:4]
MODIFY, ATTRIB, CLOSE_WRITE, MOVED = 0x2, 0x4, 0x8, 0xC0
MOVED_TO, CREATE, DELETE, DELETE_SELF = 0x80, 0x100, 0x200, 0x400
CHANGES = MODIFY | ATTRIB | CLOSE_WRITE | MOVED | CREATE | DELETE
NAMES = ["a", "b", "c"]
WAIT_SECONDS = 30
POLLED_SECONDS = 0.04  # KNOWN_POLLED_MS
renamed_there = {}  # When the other node renamed a file; until it is replayed.
libc = ctypes.CDLL(None, use_errno=True)


class Watcher:
    def __init__(self):
        self.fd = libc.inotify_init()

    def add(self, path, mask):
        wd = libc.inotify_add_watch(self.fd, path.encode(), mask)
        if wd < 0:
            raise OSError(ctypes.get_errno(), "cannot watch", path)
        return wd

    def read(self, timeout=WAIT_SECONDS):
        """Returns a list of (watch, mask, name)."""
        ready = select.select([self.fd], [], [], timeout)[0]
        data = os.read(self.fd, 1 << 20) if ready else b""
        events, at = [], 0
        while at < len(data):
            wd, mask, _, size = struct.unpack_from("iIII", data, at)
            at += 16 + size
            events.append((wd, mask, data[at - size:at].rstrip(b"\0").decode()))
        return events

    def expect(self, names, wanted=CHANGES):
        names = set(names)
        while names:
            events = self.read()
            assert events, f"no event for {names}"
            names -= {name for _, mask, name in events if mask & wanted}


def write(path, data, mode="wb"):
    with open(path, mode, buffering=0) as f:
        f.write(data)


def run_threads(seconds, *steps):
    """Repeats each step in a thread, and exits at the first exception."""
    def repeat(step):
        count = 0
        while time.monotonic() < end:
            step()
            count += 1
        print(step.__name__, count)

    def fail(args):
        threading.__excepthook__(args)
        os._exit(1)

    threading.excepthook = fail
    end = time.monotonic() + float(seconds)
    threads = [threading.Thread(target=repeat, args=[s]) for s in steps]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()


def state_of(path):
    """Returns (inode, contents), with None for a directory's; or None."""
    try:
        st = os.stat(path)
        if stat.S_ISDIR(st.st_mode):
            return st.st_ino, None
        with open(path, "rb") as f:
            return st.st_ino, (st.st_size, f.read())
    except (FileNotFoundError, IsADirectoryError):
        return None


def change_name(rng, mount, name):
    """Makes a random change that succeeds, and returns the changed names."""
    path, other = f"{mount}/{name}", rng.choice(NAMES)
    is_dir, choice = os.path.isdir(path), rng.random()
    if not os.path.exists(path) and choice < 0.4:
        os.mkdir(path)
    elif not os.path.exists(path) or (not is_dir and choice < 0.3):
        write(path, rng.randbytes(rng.randrange(1, 9000)))
    elif choice < 0.6 and other != name and (
            not os.path.exists(f"{mount}/{other}")
            or os.path.isdir(f"{mount}/{other}") == is_dir):
        if mount == THERE and not is_dir:
            renamed_there.setdefault(os.stat(path).st_ino, time.monotonic())
        os.rename(path, f"{mount}/{other}")
        return {name, other}
    else:
        (os.rmdir if is_dir else os.unlink)(path)
    return {name}


def await_equal(mount, reference):
    deadline = time.monotonic() + WAIT_SECONDS
    for name in NAMES:
        while state_of(f"{mount}/{name}") != state_of(f"{reference}/{name}"):
            assert time.monotonic() < deadline, f"{name} differs"


def may_show_as_deleted(ino):
    """The helper waits only so long for a renamed file; see fs/inotify/replay.h."""
    now = time.monotonic()
    return now - renamed_there.get(ino, now) >= POLLED_SECONDS


def use_name(rng, name, selves, watched):
    """Checks that a name stays as it is while a program uses it."""
    path = f"{HERE}/{name}"
    expected = state_of(f"{THERE}/{name}")
    assert state_of(path) == expected, name
    if expected is None:
        return
    watched[selves.add(path, DELETE_SELF)] = expected[0]
    fd = os.open(path, os.O_RDONLY)
    if expected[1] is None:
        os.chdir(path)
    for _ in range(rng.randrange(20)):
        shown = os.readlink(f"/proc/self/fd/{fd}")
        assert shown == path or (shown == f"{path} (deleted)"
                                 and may_show_as_deleted(expected[0])), shown
        assert expected[1] is not None or os.getcwd() == path, name
        assert os.fstat(fd).st_nlink > 0, name
    if expected[1] is None:
        write("inside", b"x")  # Fails if the directory is marked dead.
        os.unlink("inside")
    os.chdir("/")
    os.close(fd)


def names(seconds, seed, caches):
    """Both nodes change the same names, faster than the helper follows."""
    rng = random.Random(seed)
    watcher, selves, watched = Watcher(), Watcher(), {}
    marks = itertools.count()
    watcher.add(HERE, CHANGES)

    def check_deleted(timeout):
        alive = {entry.inode() for entry in os.scandir(THERE)}
        for wd, _, _ in selves.read(timeout):
            assert watched[wd] not in alive, "IN_DELETE_SELF for a live file"

    def change():
        changed = set()
        watcher.read(0)
        for _ in range(rng.randrange(1, 8)):
            mount = rng.choice([HERE, THERE, THERE])
            changed |= change_name(rng, mount, rng.choice(NAMES))
            if caches == "true":
                await_equal(HERE, THERE)
            if rng.random() < 0.5:
                use_name(rng, rng.choice(NAMES), selves, watched)
        watcher.expect(changed)
        if renamed_there:  # The helper replays changes in their order.
            mark = f"mark{next(marks)}"
            write(f"{THERE}/{mark}", b"x")
            watcher.expect([mark])
            renamed_there.clear()
        check_deleted(0)

    def observe():
        try:
            ino = os.stat(f"{HERE}/{random.choice(NAMES)}").st_ino
            assert ino < 1 << 62, "a placeholder is visible"
        except OSError as e:
            assert e.errno in (errno.ENOENT, errno.ESTALE), e
        time.sleep(random.random() / 100)

    run_threads(seconds, change, observe)
    assert sorted(os.listdir(HERE)) == sorted(os.listdir(THERE))
    check_deleted(0.5)


def repeating_stale(call):
    def repeat(*args, **options):
        deadline = time.monotonic() + 1
        while True:
            try:
                return call(*args, **options)
            except OSError as e:
                if e.errno != errno.ESTALE or time.monotonic() > deadline:
                    raise
    return repeat


def names_during_kills(*args):
    """A lookup can give ESTALE just as the helper dies; see kernel.md."""
    for name in "chdir", "mkdir", "open", "rename", "rmdir", "stat", "unlink":
        setattr(os, name, repeating_stale(getattr(os, name)))
    builtins.open = repeating_stale(open)
    Watcher.add = repeating_stale(Watcher.add)
    names(*args)


def cached_size(fd):
    """Returns the size up to which the kernel allows access to a mapping."""
    empty_path, dont_sync, buffer = 0x1000, 0x4000, ctypes.c_buffer(256)
    assert libc.statx(fd, b"", empty_path | dont_sync, 0x200, buffer) == 0
    return struct.unpack_from("Q", buffer, 40)[0]


def contents(seconds):
    """Programs lock, map, extend and run files that are written remotely."""
    line, script = b"0123456789abcde\n", b"#!/bin/sh\nexit 7\n"
    write(f"{THERE}/log", line)
    write(f"{THERE}/script", script)
    os.chmod(f"{THERE}/script", 0o755)
    log = os.open(f"{HERE}/log", os.O_RDWR | os.O_APPEND)
    fcntl.lockf(log, fcntl.LOCK_EX)
    appended, sizes = [], [0]

    def append_there():
        write(f"{THERE}/log", line * 16, "ab")
        appended.append(16)
        write(f"{THERE}/script", script, "r+b")

    def append_and_map():
        os.write(log, line)
        appended.append(1)
        sizes.append(cached_size(log))
        size = sizes[-1]
        assert size >= sizes[-2], "the kernel's size has shrunk"
        address = libc.mmap(None, size, mmap.PROT_READ, mmap.MAP_PRIVATE, log, 0)
        deadline = time.monotonic() + 1
        while (tail := ctypes.string_at(address + size - len(line), len(line))) != line:
            # The kernel can clear them for a moment; see docs/reference/kernel.md.
            assert not any(tail) and time.monotonic() < deadline, tail
        libc.munmap(address, size)

    def execute():
        assert subprocess.call([f"{HERE}/script"]) == 7

    # Python's mmap closes a duplicate descriptor, which releases the lock.
    libc.mmap.restype = ctypes.c_void_p
    libc.mmap.argtypes = [ctypes.c_void_p] + [ctypes.c_long] * 5
    libc.munmap.argtypes = [ctypes.c_void_p, ctypes.c_size_t]
    run_threads(seconds, append_there, append_and_map, execute)
    with open(f"{THERE}/log", "r+b") as f:
        assert f.read() == line * (1 + sum(appended))
        try:
            fcntl.lockf(f, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            return
    raise AssertionError("the lock was released")


def read_first():
    """A program that reads a new file at once does not prevent IN_CREATE."""
    watcher = Watcher()
    watcher.add(HERE, CREATE)
    for i in range(50):
        os.mkdir(f"{THERE}/d{i}")
        write(f"{THERE}/d{i}/f", b"x")
        write(f"{THERE}/f{i}", b"x")
        assert state_of(f"{HERE}/d{i}/f") and state_of(f"{HERE}/f{i}")
        watcher.expect([f"d{i}", f"f{i}"])


def busy_readers(kind, readers):
    """Readers of a name do not prevent the events of a rename over it."""
    def publish(i):
        if kind == "link":
            os.mkdir(f"{THERE}/v{i}")
            write(f"{THERE}/v{i}/key", b"value")
            os.symlink(f"v{i}", f"{THERE}/new")
        else:
            write(f"{THERE}/new", b"value")
        os.rename(f"{THERE}/new", f"{THERE}/data")

    def read():
        with open(path, "rb") as f:
            assert f.read() == b"value"
        if kind == "link":
            assert os.listdir(f"{HERE}/data") == ["key"]

    def replace():
        publish(next(versions))
        for watcher, mask in watchers:
            watcher.expect(["data"], mask)

    path = f"{HERE}/data/key" if kind == "link" else f"{HERE}/data"
    versions = itertools.count()
    watchers = [(Watcher(), mask) for mask in (MOVED_TO, CREATE)]
    for watcher, mask in watchers:
        watcher.add(HERE, mask)
    replace()
    run_threads(3, replace, *[read] * int(readers))


def delay(limit_ms):
    """The event is prompt, and the new value is readable by then."""
    watcher, delays = Watcher(), []
    watcher.add(HERE, CLOSE_WRITE)
    for i in range(200):
        value = b"v" * (i + 1)
        name = "new" if i % 2 else "key"
        write(f"{THERE}/{name}", value)
        if name == "new":
            os.rename(f"{THERE}/new", f"{THERE}/key")
        start = time.monotonic()
        watcher.expect(["key"])
        delays.append((time.monotonic() - start) * 1000)
        assert state_of(f"{HERE}/key")[1] == (len(value), value)
        time.sleep(0.02)
    print(f"median {statistics.median(delays):.1f} ms")
    assert statistics.median(delays) < float(limit_ms)


def overflow():
    """Pushes all earlier events out of the ring, with long paths."""
    path = THERE + ("/" + "x" * 250) * 15
    os.makedirs(path, exist_ok=True)
    fd = os.open(path, os.O_RDONLY)
    for _ in range(1000):
        os.utime(fd)


def churn():
    """Changes the names on both nodes until it is killed."""
    while True:
        try:
            change_name(random, random.choice([HERE, THERE, THERE]),
                        random.choice(NAMES))
        except OSError:
            time.sleep(0.001)


globals()[sys.argv[1]](*sys.argv[4:])
