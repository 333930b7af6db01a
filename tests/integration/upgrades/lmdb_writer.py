#!/usr/bin/python3
"""Writes to an LMDB database, or lists it. Usage: lmdb_writer.py DIR [STOP]

Adds keys until the file STOP exists, and prints each after its commit.
Without STOP, prints all keys.
"""

import os
import sys
import time

import lmdb


def main(path, stop=None):
    with lmdb.open(path) as env:
        n = 0
        while stop is not None and not os.path.exists(stop):
            n += 1
            with env.begin(write=True) as txn:
                txn.put(b"%08d" % n, b"")
            print(f"{n:08}", flush=True)
            time.sleep(0.02)
        if stop is None:
            for key, _ in env.begin().cursor():
                print(key.decode())


main(*sys.argv[1:])
