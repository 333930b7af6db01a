"""Holds connections to a test's node on loopback, and replaces each one that
the node closes. Prints "flooding" when all were started, and runs until killed.

Usage: flood.py PORT COUNT HEX

Each connection sends the bytes HEX, and one more byte every second if they
are not empty.
"""

import resource
import selectors
import socket
import sys
import time

PORT, COUNT = int(sys.argv[1]), int(sys.argv[2])
FIRST = bytes.fromhex(sys.argv[3])
selector = selectors.DefaultSelector()


def connect():
    s = socket.socket()
    s.setblocking(False)
    s.connect_ex(("127.0.0.1", PORT))
    selector.register(s, selectors.EVENT_WRITE)


def serve(key):
    """Returns false if the connection has ended."""
    try:
        if key.events == selectors.EVENT_READ:
            return key.fileobj.recv(4096)
        key.fileobj.send(FIRST)
        return selector.modify(key.fileobj, selectors.EVENT_READ)
    except OSError:
        return False


def drip():
    for key in selector.get_map().values():
        try:
            if FIRST and key.events == selectors.EVENT_READ:
                key.fileobj.send(b"x")
        except OSError:
            pass  # The next read reports it.


resource.setrlimit(resource.RLIMIT_NOFILE, (COUNT + 100,) * 2)
for _ in range(COUNT):
    connect()
print("flooding", flush=True)
dripped = time.monotonic()
while True:
    for ready, _ in selector.select(0.1):
        if not serve(ready):
            selector.unregister(ready.fileobj)
            ready.fileobj.close()
            connect()
    if time.monotonic() > dripped + 1:
        dripped = time.monotonic()
        drip()
