#!/usr/bin/env python3
"""Test cases for .snapshot that need system calls which the shell lacks.

Usage: snapshot_file.py CASE MOUNT [OUTPUT]
"""
import errno
import mmap
import os
import signal
import sys
import time

sys.path.insert(0, sys.path[0] + "/../lib")
from errnos import fails

MOUNT = sys.argv[2]
SNAPSHOT = MOUNT + "/.snapshot"
RUNNING_MAX = 3


def open_snapshot():
    """Retries, because the kernel releases a closed file in the background."""
    while True:
        try:
            return os.open(SNAPSHOT, os.O_RDONLY)
        except OSError as e:
            assert e.errno == errno.EBUSY, e
            time.sleep(0.01)


def read_rest(fd):
    return b"".join(iter(lambda: os.read(fd, 70001), b""))


def other_access_fails():
    for flags in (os.O_WRONLY, os.O_RDWR, os.O_RDONLY | os.O_TRUNC):
        fails(errno.EACCES, os.open, SNAPSHOT, flags)
    fd = open_snapshot()
    fails(errno.ESPIPE, os.lseek, fd, 10, os.SEEK_SET)
    fails(errno.ESPIPE, os.pread, fd, 10, 10)
    if os.fork() == 0:
        mmap.mmap(fd, 0, mmap.MAP_PRIVATE, mmap.PROT_READ)[0]
        os._exit(0)
    assert os.WTERMSIG(os.wait()[1]) == signal.SIGBUS


def splice_is_never_empty():
    """Before Linux 6.5 it reads like read(2); later it needs the page cache."""
    try:
        assert os.splice(open_snapshot(), os.pipe()[1], 4096) == 4096
    except OSError as e:
        assert e.errno in (errno.EINVAL, errno.EIO), e


def readers_are_limited():
    fds = [open_snapshot() for _ in range(RUNNING_MAX)]
    fails(errno.EBUSY, os.open, SNAPSHOT, os.O_RDONLY)
    read_rest(fds[0])
    os.open(SNAPSHOT, os.O_RDONLY)  # The finished one no longer counts.
    os.close(fds[1])
    open_snapshot()


def changes_after_open():
    """Saves a backup, and changes the tree between its reads."""
    fd = open_snapshot()
    os.mkdir(MOUNT + "/later")
    start = os.read(fd, 100)
    os.unlink(MOUNT + "/large")
    with open(MOUNT + "/key", "w", encoding="utf-8") as f:
        f.write("later\n")
    with open(sys.argv[3], "wb") as f:
        f.write(start + read_rest(fd))


def idle_readers_expire():
    fds = [open_snapshot() for _ in range(RUNNING_MAX)]
    os.read(fds[-1], 100)
    for _ in fds:
        open_snapshot()
    for fd in fds:
        fails(errno.ESTALE, os.read, fd, 100)


globals()[sys.argv[1]]()
