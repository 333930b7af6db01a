"""One user creates names with O_EXCL, while a user on another node renames files to them.

Usage: sticky.py DIRECTORY SAME_ON_OTHER_NODE ROUNDS CREATOR_UID RENAMER_UID
"""

import multiprocessing
import os
import sys
import time
from pathlib import Path

ROUNDS, CREATOR, RENAMER = map(int, sys.argv[3:])
NAMES = [f"{RENAMER}-{i}" for i in range(ROUNDS)]
TTL = "user.huffleraft.ttl"
context = multiprocessing.get_context("fork")
start = context.Barrier(2, timeout=60)
successes = context.Array("i", ROUNDS)


def create(i):
    start.wait()
    time.sleep(i % 10 / 10000)  # A rename makes more lookups.
    os.close(os.open(NAMES[i], os.O_CREAT | os.O_EXCL))


def rename(i):
    source = Path(NAMES[i] + ".new")
    source.write_text("renamed")
    os.setxattr(source, TTL, b"1h")
    start.wait()
    source.rename(NAMES[i])
    assert os.getxattr(NAMES[i], TTL) == b"3600s"


def run(directory, uid, call, allowed_errors):
    os.chdir(directory)
    os.setuid(uid)
    for i in range(ROUNDS):
        try:
            call(i)
        except allowed_errors:
            continue
        with successes.get_lock():
            successes[i] += 1


creator = context.Process(target=run, args=(sys.argv[1], CREATOR, create, FileExistsError))
creator.start()
run(sys.argv[2], RENAMER, rename, () if CREATOR == RENAMER else PermissionError)
creator.join()
print(f"both calls succeeded in {list(successes).count(2)} of {ROUNDS} rounds")
assert creator.exitcode == 0 and (CREATOR == RENAMER or set(successes) == {1})
