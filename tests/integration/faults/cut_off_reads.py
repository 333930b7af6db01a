"""The readers of faults/cut_off_reads.sh.

Usage: cut_off_reads.py MOUNT OTHER-MOUNT WORK [OPTION-OF-THE-NODE...]

Each row of READS has its own file and process, and all take these steps together:

1. Read a twin that nobody changes. The row must not see a change there.
2. Open the file. The script then cuts the node off, and creates WORK/cut.
3. Change the file through the other mount.
4. Read. Once all reads wait at a barrier or have ended, the script heals the network.

A read without a barrier ends early, with the old answer. No read has to time out.

The kernel asks for attributes before it checks a permission, and that barrier would
hide a missing one. The files are therefore in the root, whose attributes are local
without a quorum, and the extended attribute is a trusted one, which needs no check.
"""

import collections
import ctypes
import errno
import fcntl
import multiprocessing
import os
import re
import struct
import subprocess
import sys
import time
from pathlib import Path

HERE, THERE, WORK = map(Path, sys.argv[1:4])
OPTIONS = " ".join(sys.argv[4:])
OLD, NEW = b"old", b"new"
LIBC = ctypes.CDLL(None, use_errno=True)


class File:
    def __init__(self, name):
        self.name, self.here, self.there = name, HERE / name, THERE / name
        self.there.write_bytes(OLD)


def succeeds(refusal, call, *arguments):
    try:
        call(*arguments)
    except OSError as e:
        if e.errno != refusal:
            raise
        return False
    return True


def libc(name, *arguments):
    result = getattr(LIBC, name)(*arguments)
    if result < 0:
        raise OSError(ctypes.get_errno(), name)
    return result


def huffctl(*arguments, mount=HERE):
    """Returns the output. Repeats a command that declines to wait for a quorum."""
    command = [os.environ["HUFFCTL"], *(["--mount", mount] if mount else []), *arguments]
    while True:
        output = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT).stdout
        if b"no quorum" not in output:
            return output
        succeeds(errno.ENOENT, os.stat, HERE / str(os.getpid()))


def revision(file):
    return int(os.getxattr(file, "user.huffleraft.rev"))


# ---- Opening -----------------------------------------------------------


def by_path(f):
    f.here.stat()


def opened(flags):
    def open_file(f):
        f.fd = os.open(f.here, flags)
    return open_file


reading, writing = opened(os.O_RDONLY), opened(os.O_RDWR)
truncating = opened(os.O_RDWR | os.O_TRUNC)


def read_to_end(f):
    reading(f)
    while os.read(f.fd, 9):
        pass


def locked(f):
    reading(f)
    fcntl.flock(f.fd, fcntl.LOCK_EX)
    os.read(f.fd, 1)


def with_target(f):
    reading(f)
    f.target = os.open(f"{f.here}.copy", os.O_RDWR | os.O_CREAT | os.O_EXCL)


def after_failed_write(f):
    truncating(f)
    assert not succeeds(errno.EFBIG, os.pwrite, f.fd, OLD, 1 << 40)


def directory(f):
    f.there.unlink()
    f.there.mkdir()
    reading(f)


def source(f):
    directory(f)
    (f.there / "k").write_bytes(OLD)


def by_handle(f):
    """Takes the handle from the other mount, so that this kernel lacks the inode."""
    f.fd = os.open(HERE, os.O_RDONLY)
    f.handle = ctypes.create_string_buffer(struct.pack("I", 128), 8 + 128)
    libc("name_to_handle_at", -1, bytes(f.there), f.handle, ctypes.byref(ctypes.c_int()), 0)


# ---- Changing ----------------------------------------------------------


def overwrite(f):
    f.there.write_bytes(NEW)


def append(f):
    os.write(os.open(f.there, os.O_WRONLY | os.O_APPEND), NEW)


def remove(f):
    f.there.unlink()


def move(f):
    f.there.rename(f"{f.there}.moved")


def relink(f):
    move(f)
    overwrite(f)


def add_entry(f):
    (f.there / "new").mkdir()


def add_xattr(f):
    os.setxattr(f.there, "trusted.a", NEW)


def add_point(f):
    (THERE / ".rev" / f.name).mkdir()


def lock(f):
    fcntl.lockf(os.open(f.there, os.O_RDWR), fcntl.LOCK_EX)


def configure(f):
    huffctl("config", "set", "max-inodes", "54321", mount=THERE)


# ---- Reading: each returns whether it has seen the change --------------


def read(f):
    return os.read(f.fd, 9) == NEW


def send(f):
    out, into = os.pipe()
    os.sendfile(into, f.fd, 0, len(NEW))
    return os.read(out, 9) == NEW


def copy(f):
    os.copy_file_range(f.fd, f.target, len(NEW))
    return os.pread(f.target, 9, 0) == NEW


def find_lock(f):
    query = struct.pack("hhqqi4x", fcntl.F_WRLCK, 0, 0, 0, 0)
    return struct.unpack_from("h", fcntl.fcntl(f.fd, fcntl.F_GETLK, query))[0] != fcntl.F_UNLCK


def write_again(f):
    """The failed truncation must not erase a value that was stored later."""
    os.write(f.fd, b"f")
    return f.there.read_bytes() == b"few"


def list_entries(f):
    """Unlike os.listdir(), this does not call fstat(2) first."""
    entries = ctypes.create_string_buffer(4096)
    libc("getdents64", f.fd, entries, len(entries))
    return b"new\0" in entries.raw


def newest(f):
    """Returns the revision of the change. For a twin, that lies in the future."""
    return revision(f.there) if f.there.read_bytes() == NEW else 1 << 50


def swap(f):
    name = f"user.huffleraft.if_rev.{newest(f)}"
    return succeeds(errno.ECANCELED, os.setxattr, f.fd, name, NEW)


def forget(f):
    """EBUSY shows that the revision is known, and that a point keeps it."""
    try:
        return succeeds(errno.ERANGE, (HERE / ".ctl/forget").write_text, str(newest(f)))
    except OSError as e:
        return e.errno == errno.EBUSY


def watch(f):
    """The first line has the revision at which the watch begins."""
    with open(HERE / ".watch", "rb", buffering=0) as events:
        return int(events.read(65536).split()[0]) >= newest(f)


def names_move(control_file):
    return lambda f: f"{f.name}.moved".encode() in (HERE / control_file).read_bytes()


def plan_import(f):
    (WORK / f.name).mkdir()
    return NEW in huffctl("import", "--dry-run", "--delete", WORK / f.name, f.here)


def deploy(f):
    huffctl("deploy", "run", "--once", f.here, WORK / f.name, mount=None)
    return "new" in os.listdir(WORK / f.name)


# `unless` has the options with which an old answer or a refusal is expected.
Read = collections.namedtuple("Read", "name open change sees_change unless", defaults=[()])
LOCAL = ("read-only",)
CACHED = ("read-only", "cache")
ALWAYS = ("",)

READS = [
    Read("read", reading, overwrite, read, LOCAL),
    Read("read after the end of the file", read_to_end, append, read, LOCAL),
    Read("read through a writable descriptor", writing, overwrite, read),
    Read("read after O_TRUNC", truncating, overwrite, read),
    Read("read under a lock", locked, overwrite, lambda f: os.read(f.fd, 9) == NEW[1:]),
    Read("sendfile", reading, overwrite, send, LOCAL),
    Read("copy_file_range", with_target, overwrite, copy),
    Read("fstat", reading, append, lambda f: os.fstat(f.fd).st_size > len(OLD), CACHED),
    Read("lseek", reading, append, lambda f: os.lseek(f.fd, 0, os.SEEK_END) > len(OLD), CACHED),
    Read("fgetxattr", reading, add_xattr,
         lambda f: succeeds(errno.ENODATA, os.getxattr, f.fd, "trusted.a"), LOCAL),
    Read("flistxattr", reading, add_xattr, lambda f: "trusted.a" in os.listxattr(f.fd), LOCAL),
    Read("a file's revision", reading, overwrite, lambda f: revision(f.fd) == newest(f)),
    Read("F_GETLK", writing, lock, find_lock),
    Read("getdents", directory, add_entry, list_entries, LOCAL),
    Read("compare-and-swap", reading, overwrite, swap, LOCAL),
    Read("a write after a failed one", after_failed_write, overwrite, write_again, LOCAL),
    Read("a lookup", by_path, move,
         lambda f: succeeds(errno.ENOENT, os.stat, f"{f.here}.moved"), LOCAL),
    Read("open", reading, remove, lambda f: not succeeds(errno.ENOENT, reading, f), LOCAL),
    Read("opendir", directory, lambda f: f.there.rmdir(),
         lambda f: not succeeds(errno.ENOENT, reading, f), LOCAL),
    # The kernel sends no request for an inode that it knows, as from an inotify event.
    Read("open_by_handle_at", by_handle, remove,
         lambda f: not succeeds(errno.ESTALE, libc, "open_by_handle_at", f.fd, f.handle, os.O_PATH),
         LOCAL if "inotify=false" in OPTIONS else ALWAYS),
    Read(".revision", by_path, overwrite,
         lambda f: int((HERE / ".revision").read_text()) >= newest(f)),
    Read(".watch", by_path, overwrite, watch),
    Read(".snapshot", by_path, move, names_move(".snapshot")),
    Read(".ctl/log", by_path, move, names_move(".ctl/log")),
    Read(".ctl/forget", by_path, overwrite, forget, LOCAL),
    Read("a lookup in .rev", by_path, add_point,
         lambda f: succeeds(errno.ENOENT, os.stat, HERE / ".rev" / f.name)),
    Read("a listing of .rev", by_path, add_point, lambda f: f.name in os.listdir(HERE / ".rev")),
    Read("huffctl get", by_path, relink, lambda f: NEW in huffctl("get", f.name)),
    Read("huffctl get -r", directory, lambda f: (f.there / "k").write_bytes(NEW),
         lambda f: NEW in huffctl("get", "-r", f.name)),
    Read("huffctl import", directory, add_entry, plan_import),
    Read("huffctl log --since", by_path, overwrite,
         lambda f: b"lies after" not in huffctl("log", "--since", str(newest(f)), f.name)),
    Read("huffctl deploy", source, add_entry, deploy, LOCAL),
    Read("huffctl config", by_path, configure,
         lambda f: b"54321" in huffctl("config", "--json"), LOCAL),
]


def reader(row, number, parent):
    assert not row.sees_change(prepare(row, f"twin{number}")), row.name
    f = prepare(row, f"file{number}")
    parent.send("opened")
    parent.recv()
    row.change(f)
    parent.send("changed")
    parent.recv()
    try:
        parent.send(row.sees_change(f))
    except OSError as e:
        parent.send(e)


def prepare(row, name):
    f = File(name)
    row.open(f)
    return f


def barriers():
    return re.search(r"read_indexes_total (\d+)", (HERE / ".metrics").read_text())[1]


def main():
    (THERE / ".rev/first").mkdir()  # Other rows need the history that forget() would remove.
    readers = {}
    for number, row in enumerate(READS):
        if not any(option in OPTIONS for option in row.unless):
            readers[row.name], pipe = multiprocessing.Pipe()
            multiprocessing.get_context("fork").Process(
                target=reader, args=(row, number, pipe), daemon=True).start()
            pipe.close()
    for pipe in readers.values():
        pipe.recv()
    print("opened")
    while not (WORK / "cut").exists():
        time.sleep(0.01)
    for pipe in readers.values():
        pipe.send("change")
        pipe.recv()
    if "read-only" in OPTIONS:
        os.listdir(HERE)  # Returns once the node answers from its local tree.
    for pipe in readers.values():
        before = barriers()
        pipe.send("read")
        while not pipe.poll(0.005) and barriers() == before:
            pass
    print("waiting")
    (WORK / "answers").write_text(
        "".join(f"{name}|{pipe.recv()}\n" for name, pipe in readers.items()))


main()
