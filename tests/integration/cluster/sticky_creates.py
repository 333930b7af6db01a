"""Another node creates a name while this node's create of it is deferred.

Usage: sticky_creates.py STICKY_DIRECTORY SAME_ON_OTHER_NODE SCENARIO [ARGUMENT...]
"""

import errno
import itertools
import os
import subprocess
import sys
from pathlib import Path

sys.path.insert(0, sys.path[0] + "/../lib")
from accounts import APP, OTHER, acting_as, revision
from errnos import error_of, fails

HERE, THERE = map(Path, sys.argv[1:3])
NAMES = (f"{sys.argv[3]}-{i}" for i in itertools.count())
THEIRS = "their value"


def create_on_both(uid, flag, their_uid, mode, after_open=lambda fd: None):
    # On a busy machine, the daemon's timer may commit the first create in between.
    for name in itertools.islice(NAMES, 10):
        with acting_as(uid):
            fd = os.open(HERE / name, os.O_WRONLY | os.O_CREAT | flag, mode)
        after_open(fd)
        try:
            with acting_as(their_uid), open(THERE / name, "x") as file:
                file.write(THEIRS)
        except FileExistsError:
            continue
        return fd, THERE / name
    sys.exit("no create was deferred")


def late_writes():
    # The other node's file has mode 666.
    for directory_mode, uid, flag, mode, offset, their_uid, value in [
        (0o777, 0, os.O_TRUNC, 0o600, 0, APP, "new"),
        (0o1777, 0, os.O_TRUNC, 0o600, 0, APP, THEIRS),
        (0o1777, 0, os.O_TRUNC, 0o600, 1, APP, THEIRS),
        (0o1777, 0, os.O_APPEND, 0o600, 0, APP, THEIRS),
        (0o1777, OTHER, os.O_TRUNC, 0o666, 0, APP, THEIRS),
        (0o1777, 0, os.O_TRUNC, 0o640, 0, 0, THEIRS),
        (0o1777, 0, os.O_TRUNC, 0o644, 0, 0, "new"),
        (0o1777, APP, os.O_TRUNC, 0o644, 0, 0, "new"),
        (0o1777, APP, os.O_TRUNC, 0o600, 0, APP, "new"),
        (0o1777, APP, os.O_APPEND, 0o600, 0, APP, THEIRS + "new"),
    ]:
        HERE.chmod(directory_mode)
        fd, path = create_on_both(uid, flag, their_uid, mode)
        before = revision(THERE.parent)
        with acting_as(uid):
            error = error_of(os.pwrite, fd, b"new", offset)
            # A second attempt must be refused too.
            assert error == 0 or error_of(os.pwrite, fd, b"new", offset) == error
        error_of(os.close, fd)
        expected = errno.EACCES if value == THEIRS else 0, value
        assert (error, path.read_text()) == expected, (path, error, path.read_text())
        assert revision(THERE.parent) == before + (error == 0), f"{path} had another value in between"


def reloaded(*command):
    def stop_timer(fd):
        fails(errno.EFBIG, os.write, fd, bytes(100_000))

    fd, path = create_on_both(0, os.O_TRUNC, APP, 0o600, stop_timer)
    subprocess.run(command, check=True)
    fails(errno.EACCES, os.write, fd, b"new")
    assert path.read_text() == THEIRS


os.umask(0)
globals()[sys.argv[3]](*sys.argv[4:])
