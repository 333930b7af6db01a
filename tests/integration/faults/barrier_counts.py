"""Fails unless a call of the table passes a read barrier that asks the quorum.

Usage: barrier_counts.py MOUNT CALL
"""

import errno
import fcntl
import os
import re
import subprocess
import sys
from pathlib import Path

sys.path.insert(0, sys.path[0] + "/../lib")
from errnos import fails

os.chdir(sys.argv[1])
NAME = f"barrier-{sys.argv[2]}"
# A path through the mount's root would pass a barrier itself.
METRICS = Path(f"/proc/self/fd/{os.open('.metrics', os.O_RDONLY)}")


def barriers():
    return re.search(r"read_indexes_total (\d+)", METRICS.read_text())[1]


def link():
    os.symlink("target", NAME)
    os.lstat(NAME)
    return os.open(NAME, os.O_PATH | os.O_NOFOLLOW)


def value(flags=os.O_RDWR):
    Path(NAME).write_text("value")
    return os.open(NAME, flags)


def with_lease(fd):
    while True:
        before = barriers()
        os.listxattr(fd)
        if barriers() == before:
            return fd


def locked(flags=os.O_RDWR):
    fd = value(flags)
    fcntl.flock(fd, fcntl.LOCK_EX)
    return with_lease(fd)


def truncated_under_lock():
    fcntl.lockf(value(), fcntl.LOCK_EX)
    return with_lease(os.open(NAME, os.O_RDWR | os.O_TRUNC))


def opening(path, flags=os.O_WRONLY):
    return lambda: os.open(path, flags)


def refused(error, call, *arguments):
    return lambda fd: fails(error, call, fd, *arguments)


def huffctl(status, text, *arguments):
    """Returns a call that expects this exit status, and the text in the output."""
    def run(_):
        result = subprocess.run([os.environ["HUFFCTL"], "--mount", sys.argv[1], *arguments],
                                capture_output=True, text=True)
        assert result.returncode == status and text in result.stdout + result.stderr, result
    return run


# {name: (how to open, the call)}
CALLS = {
    "readlink": (link, lambda fd: os.readlink("", dir_fd=fd)),
    "opendir": (opening(".", os.O_PATH), lambda fd: os.open(".", os.O_RDONLY)),
    "swap": (value, refused(errno.ECANCELED, os.setxattr, "user.huffleraft.if_rev.1", b"")),
    "huffctl_config": (opening(".", os.O_PATH), huffctl(0, "max-inodes", "config")),
    "huffctl_get": (link, huffctl(1, "symbolic link", "get", NAME)),
    "sendfile": (lambda: locked(os.O_RDONLY), lambda fd: os.sendfile(os.pipe()[1], fd, 0, 1)),
    "copy": (locked, lambda fd: os.copy_file_range(fd, fd, 1, 0, 1)),
    "truncated": (truncated_under_lock, lambda fd: os.read(fd, 1)),
}


def main():
    open_file, call = CALLS[sys.argv[2]]
    fd = open_file()
    os.fstat(fd)  # Fills the cache of attributes.
    before = barriers()
    call(fd)
    assert barriers() != before, "the call has not asked the quorum"


main()
