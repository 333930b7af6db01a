#!/usr/bin/env python3
"""The cases of cluster/txn.sh that need exact system calls.

Usage: txn_file.py CASE MOUNTPOINT...
"""

import base64
import errno
import json
import os
import signal
import sys
import threading

sys.path.insert(0, sys.path[0] + "/../lib")
from errnos import fails

CASE, *MOUNTS = sys.argv[1:]
MOUNT = MOUNTS[0]


def open_txn(mount=MOUNT):
    return os.open(f"{mount}/.txn", os.O_WRONLY)


def encode(**document):
    return json.dumps(document).encode()


def put(path, value):
    return encode(put=[{"path": path, "value": value}])


def apply(document, mount=MOUNT):
    fd = open_txn(mount)
    try:
        while document:
            document = document[os.write(fd, document) :]
    finally:
        os.close(fd)


def read(path, mount=MOUNT):
    with open(f"{mount}/{path}", "rb") as file:
        return file.read()


def a_document_may_arrive_byte_by_byte():
    value = 'é"}]\\'
    document = json.dumps({"put": [{"path": "bytes", "value": value}]}, ensure_ascii=False)
    fd = open_txn()
    for byte in document.encode():
        assert not os.path.exists(f"{MOUNT}/bytes")
        os.write(fd, bytes([byte]))
    os.write(fd, b"\n")
    os.close(fd)
    assert read("bytes") == value.encode()


def close_and_fsync_report_an_incomplete_document():
    fd = open_txn()
    os.write(fd, put("half", "v")[:-1])
    fails(errno.EINVAL, os.fsync, fd)
    fails(errno.EINVAL, os.close, fd)
    assert b"close /.txn: not applied: the document is incomplete" in read(".error")
    assert not os.path.exists(f"{MOUNT}/half")


def the_rest_of_a_refused_document_is_refused():
    fd = open_txn()
    fails(errno.EINVAL, os.write, fd, b"[")
    fails(errno.EINVAL, os.write, fd, put("rest", "v"))
    os.close(fd)
    assert not os.path.exists(f"{MOUNT}/rest")


def a_repeated_write_is_not_a_new_transaction():
    document = encode(compare=[{"path": "once", "exists": True}], delete=["once"])
    fd = open_txn()
    fails(errno.ECANCELED, os.write, fd, document)
    apply(put("once", "v"))
    fails(errno.ECANCELED, os.write, fd, document)
    os.close(fd)
    fd = open_txn()
    os.write(fd, put("once", "1"))
    fails(errno.EINVAL, os.write, fd, put("once", "2"))
    os.close(fd)
    assert read("once") == b"1"


def a_large_value_fits_in_base64():
    value = os.urandom(1024 * 1024 - 100)
    step = {"path": "large", "value_base64": base64.encodebytes(value).decode()}
    apply(encode(put=[step]))
    apply(encode(compare=[step]), MOUNTS[-1])
    assert read("large", MOUNTS[-1]) == value


def oversized_documents_are_refused():
    fails(errno.EFBIG, apply, put("huge", "v" * 1024 * 1024))
    assert b"must fit in 1 MiB" in read(".error")
    fails(errno.EFBIG, apply, put("huge", "v" * 3 * 1024 * 1024))
    assert b"larger than 2 MiB" in read(".error")
    assert not os.path.exists(f"{MOUNT}/huge")


def incomplete_documents_use_bounded_memory():
    fds = []

    def hoard():
        for _ in range(100):
            fds.append(open_txn())
            os.write(fds[-1], b'{"' + b"v" * 1000000)

    fails(errno.ENOBUFS, hoard)
    os.close(fds.pop())
    for fd in fds:
        fails(errno.EINVAL, os.close, fd)


def the_callers_deferred_changes_count():
    apply(put("truncated", "old"))
    fds = [
        os.open(f"{MOUNT}/{name}", os.O_WRONLY | os.O_CREAT | os.O_TRUNC)
        for name in ("created", "truncated")
    ]
    empty = [{"path": name, "value": ""} for name in ("created", "truncated")]
    apply(encode(compare=empty, delete=["created"]))
    for fd in fds:
        os.close(fd)
    assert not os.path.exists(f"{MOUNT}/created")


def open_descriptors_see_the_result():
    apply(encode(put=[{"path": name, "value": "old"} for name in ("kept", "gone")]))
    kept, gone = (os.open(f"{MOUNT}/{name}", os.O_RDWR) for name in ("kept", "gone"))
    assert os.pread(kept, 9, 0) == b"old"
    apply(encode(put=[{"path": "kept", "value": "newer"}], delete=["gone"]))
    assert os.pread(kept, 9, 0) == b"newer"
    assert os.pread(gone, 9, 0) == b"old"


def concurrent_increments_all_count():
    def increment(mount):
        done = 0
        while done < 20:
            rev = int(os.getxattr(f"{mount}/count", "user.huffleraft.rev"))
            value = str(int(read("count", mount)) + 1)
            document = encode(
                compare=[{"path": "count", "rev": rev}],
                put=[{"path": name, "value": value} for name in ("count", "copy")],
            )
            try:
                apply(document, mount)
                done += 1
            except OSError as error:
                assert error.errno == errno.ECANCELED, error

    apply(put("count", "0"))
    threads = [threading.Thread(target=increment, args=[m]) for m in MOUNTS]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert int(read("count")) == int(read("copy")) == 20 * len(MOUNTS)


def an_interrupted_write_may_be_repeated():
    """Needs a node without a leader, and lets the processes in $THAW go on."""

    def interrupt(*_):
        raise InterruptedError(errno.EINTR, "interrupted")

    document = put("resumed", "v")
    fd = open_txn()
    os.write(fd, document[:9])
    signal.signal(signal.SIGALRM, interrupt)
    signal.setitimer(signal.ITIMER_REAL, 0.1)
    fails(errno.EINTR, os.write, fd, document[9:])
    for pid in os.environ["THAW"].split():
        os.kill(int(pid), signal.SIGCONT)
    os.write(fd, document[9:])
    os.close(fd)
    assert read("resumed") == b"v"


globals()[CASE]()
