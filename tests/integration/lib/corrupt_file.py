#!/usr/bin/env python3
"""Damages a file of a node.

Usage: spoil.py SEED flip|zero|cut FILE [LOW HIGH]
       spoil.py SEED empty|remove FILE
       spoil.py SEED old FILE COPY

Where, the seed decides: between LOW and HIGH per cent of what of the file is in
use (its last zeros are not). Says what it has done.
"""
import os
import random
import shutil
import sys

PAGE = 4096


def flip(path, data, at, rng):
    """One bit, of a byte that is not zero."""
    bit = rng.randrange(8)
    with open(path, "r+b") as f:
        f.seek(at)
        f.write(bytes([data[at] ^ 1 << bit]))
    return "bit %d of byte %d of %d, was %#x" % (bit, at, len(data), data[at])


def zero(path, data, at):
    """The page of this byte."""
    first = at - at % PAGE
    n = min(PAGE, len(data) - first)
    with open(path, "r+b") as f:
        f.seek(first)
        f.write(bytes(n))
    return "bytes %d to %d of %d are zero" % (first, first + n, len(data))


def main():
    seed, what, path = sys.argv[1:4]
    rng = random.Random(int(seed))
    if what == "remove":
        os.remove(path)
        said = "removed"
    elif what == "empty":
        os.truncate(path, 0)
        said = "emptied"
    elif what == "old":
        shutil.copyfile(sys.argv[4], path)
        said = "as it was"
    else:
        with open(path, "rb") as f:
            data = f.read().rstrip(b"\0")
        low, high = (int(n) for n in sys.argv[4:6] or (0, 100))
        low, high = len(data) * low // 100, len(data) * high // 100
        at = rng.choice([i for i in range(low, max(high, low + 1))
                         if data[i] != 0])
        if what == "flip":
            said = flip(path, data, at, rng)
        elif what == "zero":
            said = zero(path, data, at)
        elif what == "cut":
            os.truncate(path, at)
            said = "cut at %d of %d" % (at, len(data))
        else:
            sys.exit(__doc__)
    print("%s: %s" % (path, said))


main()
