"""Takes all that some users can get of one resource of a mount, and keeps it.

Usage: take_all.py RESOURCE MOUNT UID...

The users run at the same time. Once all were refused, prints a line
"UID COUNT ERRNO" for each, and waits until its process group is killed.
user_limits.sh prepares the mount.
"""

import ctypes
import errno
import fcntl
import itertools
import os
import resource
import signal
import sys
import threading

COUNT_MAX = 300000  # Far above every limit.
PER_PROCESS = 4000
LOCKS_PER_FILE = 250
WRITERS = 400
LIBC = ctypes.CDLL(None, use_errno=True)
BUFFER = ctypes.create_string_buffer(1024)


def directories(_):
    fd = os.open("files", os.O_RDONLY)
    assert LIBC.getdents64(fd, BUFFER, len(BUFFER)) > 0


def listings(n):
    """The first ones read to the end, which uses up the share of cookies."""
    fd = os.open("names", os.O_RDONLY)
    while LIBC.getdents64(fd, BUFFER, len(BUFFER)) > 0 and n < 300:
        pass


def files(n):
    os.read(os.open(f"files/{n % 300}", os.O_RDONLY), 1)


def creates(n):
    os.open(f"public/{os.getuid()}-{n}", os.O_WRONLY | os.O_CREAT)


def control(n):
    names = [".metrics", ".status", ".members", ".locks", ".revision"]
    os.open(names[n % len(names)], os.O_RDONLY)


def revisions(_):
    os.open(".revision", os.O_RDONLY)


def locks(n, opened={}):
    name = f"files/{n // LOCKS_PER_FILE}"
    if name not in opened:
        opened[name] = os.open(name, os.O_RDONLY)
    fcntl.lockf(opened[name], fcntl.LOCK_SH, 1, 2 * n)


def writes(_):
    """Writes 1 MiB from many threads at once. Raises their first error."""
    data = bytes(1 << 20)
    start = threading.Barrier(WRITERS)
    errors = []

    def write(fd):
        start.wait()
        try:
            os.pwrite(fd, data, 0)
        except OSError as e:
            errors.append(e)
        os.close(fd)

    threading.stack_size(1 << 18)
    threads = [
        threading.Thread(target=write, args=[
            os.open(f"public/w{os.getuid()}-{i}", os.O_WRONLY | os.O_CREAT)])
        for i in range(WRITERS)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    if errors:
        raise errors[0]


def start(function, *args):
    """Runs the function in a process that stays. Returns a pipe of its result."""
    result, sender = os.pipe()
    if os.fork() == 0:
        try:
            os.write(sender, function(*args).encode())
        except BaseException as e:
            os.write(sender, f"0 {e!r}".encode())
        signal.pause()
    os.close(sender)
    return result


def take_some(take, first):
    for n in range(first, first + PER_PROCESS):
        try:
            take(n)
        except OSError as e:
            return f"{n} {errno.errorcode[e.errno]}"
    return "more"


def take_all(take, uid):
    os.setuid(uid)
    for first in itertools.count(0, PER_PROCESS):
        if first >= COUNT_MAX:
            return f"{first} unlimited"
        result = os.read(start(take_some, take, first), 4096).decode()
        if result != "more":
            return result


def main():
    take = globals()[sys.argv[1]]
    uids = [int(uid) for uid in sys.argv[3:]]
    os.setpgid(0, 0)
    os.chdir(sys.argv[2])
    resource.setrlimit(resource.RLIMIT_NOFILE, (PER_PROCESS + 96,) * 2)
    pipes = [start(take_all, take, uid) for uid in uids]
    print("\n".join(f"{uid} {os.read(pipe, 4096).decode()}"
                    for uid, pipe in zip(uids, pipes)), flush=True)
    signal.pause()


main()
