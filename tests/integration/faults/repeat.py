"""Repeats one kind of change at a path.

Usage: repeat.py KIND COUNT PATH
"""

import os
import sys
import tempfile


def overwrite(path, i):
    with open(path, "w") as file:
        file.write(str(i))


def rewrite(path, _):
    with open(path, "wb") as file:
        file.write(os.urandom(20000))


def heartbeat(path, i):
    if i == 0:
        overwrite(path, i)
        os.setxattr(path, "user.huffleraft.ttl", b"1h")
    os.utime(path)


def recreate(path, i):
    overwrite(path, i)
    os.unlink(path)


def sparse(path, _):
    with open(path, "wb") as file:
        file.seek(500 << 20)
        file.write(b"x")
    os.unlink(path)


def temporary(path):
    fd, name = tempfile.mkstemp(dir=os.path.dirname(path))
    os.write(fd, b"new")
    os.close(fd)
    return name


KINDS = {
    "overwrite": overwrite,
    "rewrite": rewrite,
    "touch": lambda path, i: os.utime(path),
    "chmod": lambda path, i: os.chmod(path, 0o600 + i % 8),
    "xattr": lambda path, i: os.setxattr(path, "user.a", os.urandom(300)),
    "rename": lambda path, i: os.rename(temporary(path), path),
    "temporary": lambda path, i: os.unlink(temporary(path)),
    "recreate": recreate,
    "sparse": sparse,
    "heartbeat": heartbeat,
}

if __name__ == "__main__":
    for number in range(int(sys.argv[2])):
        KINDS[sys.argv[1]](sys.argv[3], number)
