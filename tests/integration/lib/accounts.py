"""Lets a test that runs as root act as an ordinary account, also between huffctl's calls."""

import contextlib
import os
import socket
import subprocess
import tempfile

APP = 4100  # The ID of a service's user and group.
OTHER = 4200


@contextlib.contextmanager
def acting_as(uid):
    os.setgroups([])
    os.setegid(uid)
    os.seteuid(uid)
    try:
        yield
    finally:
        os.seteuid(0)
        os.setegid(0)


def set_access(path, access):
    """`access` is (uid, gid, mode)."""
    os.chown(path, *access[:2])
    os.chmod(path, access[2])


def access_of(path):
    st = os.stat(path)
    return st.st_uid, st.st_gid, st.st_mode & 0o7777


def revision(mount):
    return int((mount / ".revision").read_text())


def huffctl(*arguments):
    result = subprocess.run([os.environ["HUFFCTL"], *map(str, arguments)], capture_output=True)
    assert result.returncode == 0, result


def huffctl_in_steps(text, arguments, before_step):
    """Calls before_step(N) before the Nth system call that names `text`; see pause_calls.c.

    Returns the number of those calls, the exit status and the output.
    """
    ours, theirs = socket.socketpair()
    command = [os.environ["TOOLS"] + "/pause_calls", theirs.fileno(), text, os.environ["HUFFCTL"], *arguments]
    with ours, tempfile.TemporaryFile("w+") as output:
        with theirs:
            process = subprocess.Popen(map(str, command), pass_fds=[theirs.fileno()], stdout=output, stderr=output)
        steps = 0
        while ours.recv(1):
            steps += 1
            before_step(steps)
            ours.send(b"x")
        status = process.wait()
        output.seek(0)
        return steps, status, output.read()
