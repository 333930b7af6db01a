#!/usr/bin/env python3
"""Creates and lists a tree with every kind of file that a mount can store.

    create DIR   creates DIR and fills it; needs root for owners and attributes
    label DIR    adds attributes named user.huffleraft.*: plain data below cluster
                 version 4, and TTLs at that version
    change DIR   renames, removes and overwrites parts of such a tree
    list DIR     prints one line for each name, with all that is stored about it

Each command accepts several directories.
"""
import contextlib
import errno
import hashlib
import os
import socket
import stat
import sys

BLOCK = 64 * 1024  # The store's block size.
TTL = "user.huffleraft.ttl"


def write(path, data, offset=0):
    descriptor = os.open(path, os.O_WRONLY | os.O_CREAT, 0o644)
    os.pwrite(descriptor, data, offset)
    os.close(descriptor)


def create(top):
    os.mkdir(top)
    os.chdir(top)
    os.makedirs("a/b/c")
    os.mkdir("sticky")
    os.chmod("sticky", 0o1777)
    write("empty", b"")
    write("a/b/c/small", b"value\n")
    write("blocks", b"".join(b"%07d\n" % i for i in range(3 * BLOCK // 8 + 5)))
    write("sparse", b"end", 5 * BLOCK)
    write(b"odd \n\xff name", b"bytes")
    write("n" * 255, b"long name")
    write("doomed", b"removed later")
    write("secret", b"password")
    os.chown("secret", 1234, 5678)
    os.chmod("secret", 0o4750)
    os.utime("secret", ns=(1_000_000_001, -2_000_000_002))
    os.link("a/b/c/small", "hard")
    os.link("hard", "a/hard")
    os.symlink("a/b/c/small", "symlink")
    os.symlink("x/" * 2000, "dangling")
    os.mkfifo("fifo", 0o600)
    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind("socket")
    os.setxattr("hard", "user.colour", b"blue")
    os.setxattr("hard", "user.empty", b"")
    os.setxattr("blocks", "user.large", bytes(range(256)) * 200)
    os.setxattr("secret", "trusted.label", b"\0\1\2")


def has_revisions():
    try:
        return bool(os.getxattr(".", "user.huffleraft.rev"))
    except OSError:
        return False


def add_ttls():
    """From cluster version 5 on the user's TTLs are refused, and root sets them."""
    for name, owner in (("ttl_root", 0), ("ttl_user", 1234), ("ttl_chown", 1234)):
        write(name, b"expires in 20 days")
        os.chown(name, owner, 0)
        os.seteuid(owner)
        with contextlib.suppress(PermissionError):
            os.setxattr(name, TTL, b"480h")
        os.seteuid(0)
    os.chown("ttl_chown", 0, 0)
    for name in ("ttl_user", "ttl_chown"):
        if TTL not in os.listxattr(name):
            os.setxattr(name, TTL, b"480h")


def label(top):
    os.chdir(top)
    if has_revisions():
        add_ttls()
        return
    os.setxattr("a", "user.huffleraft.rev", b"plain data")
    write("labelled", b"never expires")
    for name, value in (("ttl", b"1s"), ("ephemeral", b"1"), ("rev", b"plain data"),
                        ("mod_by", b"somebody"), ("fence", b"7")):
        os.setxattr("labelled", "user.huffleraft." + name, value)


def change(top):
    os.chdir(top)
    os.unlink("doomed")
    os.unlink("a/hard")
    os.rename("a/b", "moved")
    write("blocks", b"across a block boundary", BLOCK - 7)
    os.truncate("sparse", 2 * BLOCK + 1)
    os.removexattr("hard", "user.empty")
    os.setxattr("hard", "user.colour", b"green")


def describe(path):
    s = os.lstat(path)
    fields = [path, stat.filemode(s.st_mode), s.st_ino, s.st_nlink, s.st_uid,
              s.st_gid, s.st_size, s.st_atime_ns, s.st_mtime_ns, s.st_ctime_ns]
    if stat.S_ISREG(s.st_mode):
        fields.append(digest_file(path))
    elif stat.S_ISLNK(s.st_mode):
        fields.append(digest(os.readlink(path)))
    for name in sorted(os.listxattr(path, follow_symlinks=False)):
        value = os.getxattr(path, name, follow_symlinks=False)
        fields.append(f"{name}={digest(value)}")
    print(*fields)
    if stat.S_ISDIR(s.st_mode):
        for name in sorted(os.listdir(path)):
            describe(os.path.join(path, name))


def digest(data):
    return hashlib.sha256(data).hexdigest()[:16]


def digest_file(path):
    try:
        with open(path, "rb") as file:
            return digest(file.read())
    except OSError as error:
        if error.errno != errno.EFBIG:
            raise
        return "not-kept"  # An earlier tree may lack the contents of a file.


def list_tree(top):
    os.chdir(top)
    describe(b".")


if __name__ == "__main__":
    COMMANDS = {"create": create, "label": label, "change": change, "list": list_tree}
    if len(sys.argv) < 3 or sys.argv[1] not in COMMANDS:
        sys.exit(__doc__)
    for directory in list(map(os.path.abspath, sys.argv[2:])):
        COMMANDS[sys.argv[1]](directory)
