#!/usr/bin/env python3
"""Checks of read leases that need quick reactions; see cluster/leases.sh.

A lease lasts 250 ms, so a check may miss it on a busy machine. It then exits
with status 1, and the caller tries again.

Usage: leases.py alone FILE PID...
       leases.py locked FILE METRICS-URL
       leases.py holder FILE OTHER-FILE PID STOP|KILL
"""

import fcntl
import glob
import os
import signal
import struct
import sys
import threading
import time
import urllib.request


def read(path):
    with open(path, "rb") as file:
        return file.read()


def obtain_lease(path):
    status = os.path.join(os.path.dirname(path), ".status")
    for _ in range(1000):
        read(path)
        if b"lease: held" in read(status):
            return
    sys.exit("no lease")


def is_stopped(pid):
    return all(b"T (stopped)" in read(path)
               for path in glob.glob(f"/proc/{pid}/task/*/status"))


def freeze(pid):
    os.kill(pid, signal.SIGSTOP)
    while not is_stopped(pid):
        pass


def alone(path, *pids):
    """Reads while all other nodes are stopped."""
    values = []
    reader = threading.Thread(target=lambda: values.append(read(path)))
    obtain_lease(path)
    try:
        for pid in pids:
            freeze(int(pid))
        reader.start()
        reader.join(0.25)
        succeeded = bool(values)
    finally:
        for pid in pids:
            os.kill(int(pid), signal.SIGCONT)
    sys.exit(0 if succeeded else "the read waited for another node")


def locked(path, url):
    """Prints which calls use the lease."""
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    query = struct.pack("hhqqi4x", fcntl.F_WRLCK, 0, 0, 0, 0)

    def lease_reads():
        return [line for line in opener.open(url)
                if line.startswith(b"huffleraft_server_lease_reads_total")]

    def report(name, call):
        obtain_lease(path)
        before = lease_reads()
        for _ in range(20):
            call()
        print(name, "quorum" if lease_reads() == before else "lease", end="; ")

    fd = os.open(path, os.O_RDWR)
    report("read", lambda: os.pread(fd, 100, 0))
    report("getlk", lambda: fcntl.fcntl(fd, fcntl.F_GETLK, query))
    fcntl.flock(fd, fcntl.LOCK_EX)
    report("locked", lambda: os.pread(fd, 100, 0))
    fcntl.flock(fd, fcntl.LOCK_UN)


def holder(path, other_path, pid, how):
    """Stops or kills a holder. Prints the milliseconds of the next two writes."""
    fd = os.open(other_path, os.O_WRONLY)
    obtain_lease(path)
    if how == "STOP":
        freeze(int(pid))
    else:
        os.kill(int(pid), signal.SIGKILL)
    for _ in range(2):
        began = time.monotonic()
        os.pwrite(fd, how.encode(), 0)
        print(round((time.monotonic() - began) * 1000))


{"alone": alone, "locked": locked, "holder": holder}[sys.argv[1]](*sys.argv[2:])
