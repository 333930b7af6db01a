#!/usr/bin/env python3
"""Asks a service on several machines until SIGTERM, and prints for how long each was out.

Usage: probe.py KIND TARGET...     KIND: http, ssh, dns, or file with paths as targets

Prints "ready" once all have answered, and at the end a line of milliseconds for each.
"""

import signal
import socket
import sys
import threading
import time

PERIOD_S = 0.02
PATIENCE_S = 3  # A slower answer counts as none.
QUERY = b"\0\1\0\0\0\1\0\0\0\0\0\0\7printer\7example\3com\0\0\1\0\1"


def ask(address, port, request, kind=socket.SOCK_STREAM):
    with socket.socket(type=kind) as s:
        s.settimeout(PATIENCE_S)
        s.connect((address, port))
        s.send(request)
        return s.recv(512)


def read(path):
    with open(path, "rb") as f:
        return f.read()


PROBES = {
    "http": lambda to: ask(to, 8080, b"GET / HTTP/1.0\r\n\r\n")[8:12] == b" 200",
    "ssh": lambda to: ask(to, 22, b"").startswith(b"SSH-"),
    "dns": lambda to: ask(to, 53, QUERY, socket.SOCK_DGRAM)[6:8] == b"\0\1",
    "file": read,
}


def answers(target):
    try:
        return PROBES[sys.argv[1]](target)
    except OSError:
        return False


def watch(target):
    while not ended.is_set():
        begin = time.monotonic()
        is_up = answers(target) and time.monotonic() - begin < PATIENCE_S
        time.sleep(PERIOD_S)
        if not is_up:
            outages[target] += time.monotonic() - begin


ended = threading.Event()
outages = dict.fromkeys(sys.argv[2:], 0)
if not all(map(answers, outages)):
    sys.exit("a machine does not answer")
signal.signal(signal.SIGTERM, lambda *_: ended.set())
threads = [threading.Thread(target=watch, args=[target]) for target in outages]
for thread in threads:
    thread.start()
print("ready", flush=True)
for thread in threads:
    thread.join()
for seconds in outages.values():
    print(round(seconds * 1000))
