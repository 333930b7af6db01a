#!/usr/bin/env python3
"""Test cases for .stale that need system calls which the shell lacks.

Usage: stale.py CASE MOUNT. The tree is that of cluster/stale.sh.
"""
import errno
import fcntl
import mmap
import os
import sys
import time

sys.path.insert(0, sys.path[0] + "/../lib")
from errnos import fails

MOUNT = sys.argv[2]
STALE = MOUNT + "/.stale"


def replace(path, value):
    with open(path, "wb") as f:
        f.write(value)


def changes_fail():
    d = STALE + "/tree"
    key = d + "/key"
    for flags in (os.O_WRONLY, os.O_RDWR, os.O_RDONLY | os.O_TRUNC):
        fails(errno.EROFS, os.open, key, flags)
    for call, *args in [
        (os.open, d + "/new", os.O_CREAT),
        (os.mkdir, STALE + "/new"),
        (os.mkfifo, d + "/new"),
        (os.symlink, "key", d + "/new"),
        (os.unlink, key),
        (os.rmdir, d + "/empty"),
        (os.rename, key, d + "/new"),
        (os.rename, key, MOUNT + "/new"),
        (os.rename, MOUNT + "/tree/key", d + "/new"),
        (os.link, MOUNT + "/tree/key", d + "/new"),
        (os.truncate, key, 0),
        (os.chmod, key, 0),
        (os.chmod, STALE, 0o700),
        (os.chown, key, os.getuid(), -1),
        (os.utime, key),
        (os.setxattr, key, "user.new", b"v"),
        (os.removexattr, key, "user.colour"),
    ]:
        fails(errno.EROFS, call, *args)
    fails(errno.EOPNOTSUPP, os.open, d, os.O_TMPFILE | os.O_RDWR)
    fails(errno.EXDEV, os.link, key, MOUNT + "/new")
    fails(errno.EPERM, os.rmdir, STALE)
    fails(errno.EPERM, os.rename, STALE, MOUNT + "/new")


def locks_fail():
    fd = os.open(STALE + "/tree/key", os.O_RDONLY)
    fails(errno.ENOLCK, fcntl.flock, fd, fcntl.LOCK_EX)
    fails(errno.ENOLCK, fcntl.lockf, fd, fcntl.LOCK_SH)
    fails(errno.ENOLCK, fcntl.fcntl, fd, fcntl.F_GETLK, bytes(64))


def closing_keeps_the_real_lock():
    path = MOUNT + "/tree/key"
    fcntl.lockf(os.open(path, os.O_RDWR), fcntl.LOCK_EX)
    os.close(os.open(STALE + "/tree/key", os.O_RDONLY))
    if os.fork() == 0:
        fd = os.open(path, os.O_RDWR)
        fails(errno.EAGAIN, fcntl.lockf, fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
    else:
        assert os.wait()[1] == 0


def inode_numbers_agree():
    for entry in os.scandir(STALE + "/tree"):
        real = os.lstat(MOUNT + "/tree/" + entry.name)
        assert entry.inode() == os.lstat(entry.path).st_ino != real.st_ino


def mapping_is_whole():
    with open(STALE + "/tree/large", "rb") as f:
        mapped = mmap.mmap(f.fileno(), 0, mmap.MAP_PRIVATE, mmap.PROT_READ)
        assert mapped[:] == f.read()
    assert os.statvfs(STALE).f_namemax == 255


def mapping_follows_changes():
    replace(MOUNT + "/mapped", b"old")
    with open(STALE + "/mapped", "rb") as f:
        mapped = mmap.mmap(f.fileno(), 0, mmap.MAP_PRIVATE, mmap.PROT_READ)
        assert mapped[:] == b"old"
        replace(MOUNT + "/mapped", b"new")
        while mapped[:] != b"new":
            time.sleep(0.01)


def reads_keep_one_version():
    replace(MOUNT + "/changing", b"a" * 100)
    fd = os.open(STALE + "/changing", os.O_RDONLY)
    assert os.read(fd, 50) == b"a" * 50
    replace(MOUNT + "/changing", b"b" * 200)
    assert os.read(fd, 500) == b"a" * 50
    assert os.pread(fd, 500, 0) == b"b" * 200


def deferred_changes_are_invisible():
    replace(MOUNT + "/deferred", b"old")
    with open(MOUNT + "/deferred", "wb"), open(STALE + "/deferred", "rb") as f:
        assert os.fstat(f.fileno()).st_size == 3 and f.read() == b"old"


def removed_file_stays_readable():
    def used():
        stat = os.statvfs(MOUNT)
        return stat.f_files - stat.f_ffree

    replace(MOUNT + "/open", b"value")
    replace(MOUNT + "/closed", b"value")
    fd = os.open(STALE + "/open", os.O_RDONLY)
    before = used()
    os.unlink(MOUNT + "/open")
    os.unlink(MOUNT + "/closed")
    while used() == before:  # Until the store has deleted an orphan inode.
        time.sleep(0.02)
    fails(errno.ENOENT, os.stat, STALE + "/open")
    assert os.fstat(fd).st_nlink == 0 and os.read(fd, 100) == b"value"


def copy_file_range_copies_out():
    with open(STALE + "/tree/large", "rb") as source:
        with open(MOUNT + "/copy", "wb") as target:
            while os.copy_file_range(source.fileno(), target.fileno(), 1 << 30):
                pass
        source.seek(0)
        with open(MOUNT + "/copy", "rb") as copy:
            assert copy.read() == source.read()


globals()[sys.argv[1]]()
