"""The scenarios of aged_store.sh. Usage: aged_steps.py MOUNT SCENARIO"""

import ctypes
import errno
import json
import mmap
import os
import re
import signal
import struct
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

sys.path.insert(0, sys.path[0] + "/../lib")
from ageing import USER, WAITING, Store

MOUNT = Path(sys.argv[1])
AGE = 2000
JOBS = 12000  # With twice AGE, too few for store_compact_names().
FEW = 500
LIBC = ctypes.CDLL(None, use_errno=True)


class Counts(ctypes.Structure):
    """As in countsteps.c."""

    _fields_ = [(name, ctypes.c_uint64) for name in
                ("searches", "worker_steps", "queue_steps", "tombstones", "delay_us")]


COUNTS = Counts.from_buffer(mmap.mmap(os.open(os.environ["COUNTSTEPS"], os.O_RDWR), 0))


def steps(work, *arguments):
    COUNTS.searches = COUNTS.worker_steps = COUNTS.queue_steps = COUNTS.tombstones = 0
    work(*arguments)
    print(*arguments, struct.unpack("5Q", COUNTS))
    return COUNTS.searches + COUNTS.worker_steps + COUNTS.queue_steps


def shell(script, uid=0):
    return subprocess.check_output(script, shell=True, cwd=MOUNT / "app", user=uid,
                                   stderr=subprocess.STDOUT)


def wait_for(condition):
    while not condition():
        time.sleep(0.05)


def open_queue(tree, uid=0):
    """Returns a descriptor of the queue in that tree, and its names. Then changes the queue."""
    queue = MOUNT / "app/queue"
    names = sorted(os.listdir(queue))
    os.seteuid(uid)
    fd = os.open(MOUNT / tree / "app/queue", os.O_RDONLY)
    os.seteuid(0)
    (queue / names[-1]).rename(queue / f"{names[-1]}x")
    return fd, names


def newest():
    return ".rev/" + (MOUNT / ".revision").read_text().strip()


def listing_steps(fd, names):
    found = []
    count = steps(lambda: found.extend(os.listdir(fd)))
    assert found == names, found
    return count


def present():
    store = Store(MOUNT)
    work = [(script, uid) for uid in (0, USER) for script in (
        "stat busy && cat busy && find .",
        "huffctl get busy && huffctl get -r .",
        "huffctl put queue/a v && huffctl delete queue/a",
        "huffctl status --mount .. && huffctl locks --mount ..",
        "cd ../.ctl/frozen/now/app && cat busy web/* queue/*",
    )]
    new = [steps(shell, *each) for each in work]
    store.age_to(AGE)
    for each, count in zip(work, new):
        assert steps(shell, *each) < count + FEW


def more_jobs(prefix="job"):
    """Leaves names before, between and after long runs of removed ones."""
    for first in range(0, JOBS, 100):
        paths = [f"app/queue/{prefix}{n:05}" for n in range(first, first + 100)]
        (MOUNT / ".txn").write_text(json.dumps({"put": [{"path": p, "value": ""} for p in paths]}))
        (MOUNT / ".txn").write_text(json.dumps({"delete": paths if first % 4000 else paths[1:]}))


def frozen():
    for uid in (0, USER):  # A stall can outlast the view.
        assert any(listing_steps(*open_queue(".ctl/frozen/now", uid)) < FEW for _ in range(5))


def unchanged():
    tree = MOUNT / newest()
    shell("echo >busy")
    assert listing_steps(tree / "app/web", ["one"]) < FEW


def yields():
    """A removed name takes two steps. The READDIR that finds the end repeats the last third."""
    assert listing_steps(*open_queue(newest())) < 4 * JOBS
    assert COUNTS.worker_steps < JOBS / 2 and COUNTS.searches < FEW and COUNTS.tombstones < 2 * JOBS


def signals():
    fd, names = open_queue(newest())
    signal.signal(signal.SIGUSR1, lambda *_: None)
    for number, delay_us, status in ((signal.SIGUSR1, 20000, 0), (signal.SIGKILL, 500000, 9)):
        os.lseek(fd, 0, os.SEEK_SET)
        COUNTS.queue_steps, COUNTS.delay_us = 0, delay_us
        if (child := os.fork()) == 0:
            start = time.monotonic()
            try:
                os._exit(os.listdir(fd) != names)
            except InterruptedError:  # A busy machine can outlast the grace of a second.
                os._exit(time.monotonic() - start < 0.99)
        wait_for(lambda: COUNTS.queue_steps > 0)
        os.kill(child, number)
        assert os.waitpid(child, 0)[1] == status
    COUNTS.delay_us = 0
    assert COUNTS.queue_steps < 1.5 * JOBS
    os.lseek(fd, 0, os.SEEK_SET)
    listing_steps(fd, names)


def entries(fd):
    """Yields each name and the offset after it, from a buffer that holds only one."""
    buffer = ctypes.create_string_buffer(47)
    while size := LIBC.getdents64(fd, buffer, len(buffer)):
        assert size > 0, os.strerror(ctypes.get_errno())
        yield buffer.raw[19:].split(b"\0")[0].decode(), struct.unpack_from("q", buffer, 8)[0]


def reload():
    fd, names = open_queue(".ctl/frozen/now")
    reader = entries(fd)
    offsets = [next(reader)[1] for _ in range(2 + WAITING)][2:]
    shell("huffctl reload --mount ..")
    assert [name for name, _ in reader] == names[WAITING:]
    os.lseek(fd, offsets[-2], os.SEEK_SET)
    assert [name for name, _ in entries(fd)] == names[WAITING - 1:]
    fd, names = open_queue(newest())
    os.lseek(fd, 1 + len(names), os.SEEK_SET)
    assert [name for name, _ in entries(fd)] == names[-1:]


def outlasts_reload():
    fd, names = open_queue(newest())
    os.lseek(fd, 1 + len(names), os.SEEK_SET)
    COUNTS.queue_steps, COUNTS.delay_us = 0, 900000
    with ThreadPoolExecutor() as pool:
        listing = pool.submit(list, entries(fd))
        wait_for(lambda: COUNTS.queue_steps > 0)
        shell("huffctl reload --mount ..")
    COUNTS.delay_us = 0
    assert str(listing.exception()) == os.strerror(errno.ETIMEDOUT), listing.exception()
    assert [name for name, _ in entries(fd)] == names[-1:]


def attributes():
    """The walk passes each attribute that the file has had, and cannot pause."""
    os.setxattr(MOUNT / "app/busy", "user.kept", b"")
    for tree in (".", ".ctl/frozen/now"):
        fd = os.open(MOUNT / tree / "app/busy", os.O_RDONLY)
        steps(os.listxattr, fd)
        assert COUNTS.worker_steps == 0 < COUNTS.queue_steps
        assert os.listxattr(fd) == ["user.kept"]


def log():
    steps(shell, "huffctl log key")
    assert COUNTS.searches < JOBS / 8


def progress():
    """If their filter is refused, the commands read the events of all paths."""
    def on_terminal(command):
        return shell(f"script -qec '{command}' /dev/null </dev/null")

    slowly = f"strace -f -o /dev/null -P {MOUNT}/.ctl/events -e inject=ioctl:error=ENOTTY "
    for command in ("huffctl log key", "huffctl undo key"):
        shown = on_terminal(slowly + command)
        line = rb"\r\033\[Kreading the history at revision \d+\.\.\.\r\033\[K"
        assert re.subn(line, b"", shown) == (on_terminal(command), 1), shown
        assert on_terminal(f"{slowly}{command} | cat") == shell(command).replace(b"\n", b"\r\n")


def forget():
    fd, _ = open_queue(".ctl/frozen/now")
    shell("cat ../.revision >../.ctl/forget")
    try:
        sys.exit(f"a forgotten tree lists {os.listdir(fd)}")
    except OSError as error:
        assert error.errno == errno.ESTALE
    wait_for(lambda: json.loads((MOUNT / ".status.json").read_text())["history_bytes"] < 10000)
    listing_steps(*open_queue(newest()))
    assert COUNTS.tombstones < 6 * JOBS


def compacted():
    more_jobs("later")
    wait_for(lambda: steps(os.listdir, MOUNT / "app/queue") and COUNTS.tombstones <= JOBS)


globals()[sys.argv[2]]()
