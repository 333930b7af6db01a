#!/usr/bin/env python3
"""Builds and uses chains of directories named d that no path can name.

Usage: deep.py nest DIR LEVELS    creates DIR and LEVELS directories in it
       deep.py graft DIR OTHER    moves OTHER into the deepest one, as d
       deep.py write DIR TEXT     writes the file f in the deepest one
       deep.py read DIR           prints that file
       deep.py cost DIR SHALLOW   compares writes to it and to the file SHALLOW
       deep.py lock DIR OTHER     replaces files there, and bounds the time
                                  that a lock then takes in OTHER, the same
                                  directory on another node with a cache
"""
import fcntl
import os
import statistics
import sys
import time

STRIDE = 256


def descend(top):
    os.chdir(top)
    for path in ("d/" * STRIDE, "d/" * 16, "d"):
        while os.path.isdir(path):
            os.chdir(path)


def nest(top, levels):
    for name in [top] + ["d"] * int(levels):
        os.mkdir(name)
        os.chdir(name)


def graft(top, other):
    descend(top)
    os.rename(other, "d")


def write(top, text):
    descend(top)
    with open("f", "w") as f:
        f.write(text)


def read(top):
    descend(top)
    with open("f") as f:
        print(f.read())


def write_ms(fd):
    began = time.monotonic()
    os.pwrite(fd, b"x", 0)
    return 1000 * (time.monotonic() - began)


def cost(top, shallow):
    descend(top)
    fds = [os.open(name, os.O_WRONLY | os.O_CREAT) for name in ("f", shallow)]
    rounds = [[write_ms(fd) for fd in fds] for _ in range(300)]
    deep_ms, shallow_ms = (statistics.median(ms) for ms in zip(*rounds))
    print("deep %.2f ms, shallow %.2f ms" % (deep_ms, shallow_ms))
    sys.exit(deep_ms > shallow_ms + 2)


def lock(top, other):
    names = [str(i) for i in range(300)]
    os.mkdir(top + "/moved")
    for name in names:
        os.mknod(top + "/moved/" + name)
        os.stat(other + "/moved/" + name)
    descend(other)
    there = os.open(".", os.O_PATH)
    descend(top)
    os.rename(top + "/moved", "moved")
    for name in names:
        os.mknod(name)
        os.stat(name, dir_fd=there)
    for name in names:
        os.rename("moved/" + name, name)
    began = time.monotonic()
    fcntl.flock(os.open(other + "/lock", os.O_WRONLY | os.O_CREAT),
                fcntl.LOCK_EX)
    seconds = time.monotonic() - began
    print("the lock took %.2f s" % seconds)
    assert seconds < 2
    for name in names:
        assert os.stat(name, dir_fd=there).st_ino == os.stat(name).st_ino


COMMANDS = {f.__name__: f for f in (nest, graft, write, read, cost, lock)}
COMMANDS[sys.argv[1]](*sys.argv[2:])
