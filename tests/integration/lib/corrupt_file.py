#!/usr/bin/env python3
"""Corrupts a file of a node and prints what it did.

Usage: corrupt_file.py SEED flip|zero|cut FILE [LOW HIGH | TEXT]
       corrupt_file.py SEED empty|remove FILE
       corrupt_file.py SEED old FILE COPY

The seed selects a non-zero byte between LOW and HIGH per cent of the file, not
counting trailing zeros, or a byte of the last copy of TEXT. "old" replaces the
file with an earlier COPY.
"""
import os
import random
import shutil
import sys

PAGE = 4096


def flip(path, data, at, rng):
    """Flips one bit of the byte at offset `at`."""
    bit = rng.randrange(8)
    with open(path, "r+b") as f:
        f.seek(at)
        f.write(bytes([data[at] ^ 1 << bit]))
    return "bit %d of byte %d of %d, was %#x" % (bit, at, len(data), data[at])


def zero(path, data, at):
    """Zeroes the page that contains offset `at`."""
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
        description = "removed"
    elif what == "empty":
        os.truncate(path, 0)
        description = "emptied"
    elif what == "old":
        shutil.copyfile(sys.argv[4], path)
        description = "as it was"
    else:
        with open(path, "rb") as f:
            data = f.read().rstrip(b"\0")
        if len(sys.argv) == 5:
            text = os.fsencode(sys.argv[4])
            low = data.rindex(text)
            high = low + len(text)
        else:
            low, high = (int(n) for n in sys.argv[4:6] or (0, 100))
            low, high = len(data) * low // 100, len(data) * high // 100
        at = rng.choice([i for i in range(low, max(high, low + 1))
                         if data[i] != 0])
        if what == "flip":
            description = flip(path, data, at, rng)
        elif what == "zero":
            description = zero(path, data, at)
        elif what == "cut":
            os.truncate(path, at)
            description = "cut at %d of %d" % (at, len(data))
        else:
            sys.exit(__doc__)
    print("%s: %s" % (path, description))


main()
