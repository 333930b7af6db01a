#!/usr/bin/env python3
"""Adds one watch, prints "ready", and exits with 0 at its first event.

Usage: add_watch.py METHOD PATH [ARGUMENT]. Each method is a function below that
returns the descriptor on which the event arrives.
"""
import ctypes
import fcntl
import os
import select
import signal
import subprocess
import sys
import tempfile
import threading
import time

MODIFY, CHANGES, DONT_FOLLOW = 0x2, 0x7CE, 0x2000000
FAN_MARK_ADD, FAN_EVENT_ON_CHILD = 0x1, 0x8000000
FAN_MARKS = {"inode": 0, "mount": 0x10, "filesystem": 0x100}
WAIT_SECONDS = 20 * int(os.environ.get("TIME_FACTOR", 1))
libc = ctypes.CDLL(None, use_errno=True)


def checked(result):
    assert result >= 0, os.strerror(ctypes.get_errno())
    return result


def inotify(path):
    fd = checked(libc.inotify_init())
    checked(libc.inotify_add_watch(fd, path.encode(), CHANGES))
    return fd


def symlink(path):
    """Watches the link itself, and makes no other call on it."""
    fd = checked(libc.inotify_init())
    checked(libc.inotify_add_watch(fd, path.encode(), CHANGES | DONT_FOLLOW))
    return fd


def descriptor(path):
    """The call has no LOOKUP of its own, but follows one."""
    return inotify(f"/proc/self/fd/{os.open(path, os.O_PATH)}")


def unwritten(path):
    """Watches a file whose creation is still deferred."""
    with open(path, "w") as file:
        fd = inotify(f"/proc/self/fd/{file.fileno()}")
        file.write("first")
    os.read(fd, 4096)
    return fd


def i386(path, bits):
    """A program of 32 or 64 bits makes the system call of i386."""
    fd = checked(libc.inotify_init())
    source = f""".globl _start
        _start: mov $292, %eax; mov ${fd}, %ebx; mov $path, %ecx; mov ${CHANGES}, %edx; int $0x80
        lea -1(%eax), %ebx; mov $1, %eax; int $0x80
        path: .asciz "{path}"
    """
    with tempfile.TemporaryDirectory() as directory:
        options = {"cwd": directory, "check": True}
        machine = "elf_i386" if bits == "32" else "elf_x86_64"
        subprocess.run(["as", f"--{bits}", "-o", "add.o"], input=source.encode(), **options)
        subprocess.run(["ld", "-m", machine, "-o", "add", "add.o"], **options)
        subprocess.run(["./add"], pass_fds=[fd], **options)
    return fd


def dnotify(path):
    reader, writer = os.pipe2(os.O_NONBLOCK)
    signal.signal(signal.SIGIO, lambda *_: None)
    signal.set_wakeup_fd(writer)
    fcntl.fcntl(os.open(path, os.O_RDONLY), fcntl.F_NOTIFY, fcntl.DN_MODIFY)
    os.listdir(path)  # Closing another descriptor does not end the watch.
    return reader


def fanotify(path, kind):
    """Marks through a descriptor, so that the kernel checks no other inode."""
    fd = checked(libc.fanotify_init(0, os.O_RDONLY))
    target = os.open(path, os.O_RDONLY)
    mask = ctypes.c_uint64(MODIFY | FAN_EVENT_ON_CHILD)
    checked(libc.fanotify_mark(fd, FAN_MARK_ADD | FAN_MARKS[kind], mask, target, None))
    os.close(target)
    return fd


def expect_event(fd):
    assert select.select([fd], [], [], WAIT_SECONDS)[0], "no event"


def racing(path, there):
    """Adds watches while another node creates a name, which must be seen or reported."""
    for number in range(100):
        os.mkdir(f"{path}/{number}")
        writer = threading.Thread(target=os.symlink, args=("x", f"{there}/{number}/new"))
        writer.start()
        time.sleep(number % 20 / 10000)
        fd = inotify(f"{path}/{number}")
        if not os.path.lexists(f"{path}/{number}/new"):
            expect_event(fd)
        writer.join()
        os.close(fd)
    return inotify(path)


watch = globals()[sys.argv[1]](*sys.argv[2:])
print("ready", flush=True)
expect_event(watch)
