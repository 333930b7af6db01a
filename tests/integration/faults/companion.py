"""The scenarios of faults/companion.sh, for the worker of fs/mount/companion.h.

Usage: companion.py WORK NODE SCENARIO

The caller works on the mount of node NODE, one of three in the directory WORK.
"""

import contextlib
import fcntl
import os
import re
import resource
import signal
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

WORK, NODE = Path(sys.argv[1]), int(sys.argv[2])
MOUNT, OTHER = WORK / f"m{NODE}", WORK / f"m{NODE % 3 + 1}"
PROCESSORS = os.sched_getaffinity(0)
WAIT_LIMIT_S = 30
SATURATED_S = 2.2  # More than the longest election timeout.
STARVED_MS_MAX = 900  # For 20 ms of work. Less than the shortest election timeout.


def daemon():
    return int((WORK / f"d{NODE}/LOCK").read_text())


def threads(name=None):
    found = []
    for task in Path(f"/proc/{daemon()}/task").iterdir():
        with contextlib.suppress(OSError):
            if name in (None, (task / "comm").read_text().strip()):
                found.append(int(task.name))
    return found


def scheduling(tid):
    return os.sched_getscheduler(tid), os.sched_getaffinity(tid)


def call(n=50):
    for _ in range(n):
        os.stat(f"{MOUNT}/key")


def find_companion(seconds):
    """Calls until a worker is under SCHED_IDLE, and returns it, or None."""
    workers = threads("fs-worker")
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline:
        call()
        for tid in workers:
            if os.sched_getscheduler(tid) == os.SCHED_IDLE:
                return tid
    return None


def need_companion():
    tid = find_companion(WAIT_LIMIT_S)
    assert tid, "no worker became the companion; is the machine idle?"
    return tid


def expect_all_threads(policy=os.SCHED_OTHER, processors=PROCESSORS):
    time.sleep(0.3)
    for tid in threads():
        with contextlib.suppress(ProcessLookupError):
            assert scheduling(tid) == (policy, processors), (tid, scheduling(tid))


def term():
    return re.search(r"^term: (\d+)", (OTHER / ".status").read_text(), re.MULTILINE)[1]


@contextlib.contextmanager
def undisturbed():
    """Expects no election, and that a lock of this node is kept."""
    before = term()
    (MOUNT / "lock").write_text("")
    with open(MOUNT / "lock", "wb", buffering=0) as held, open(OTHER / "lock") as rival:
        fcntl.flock(held, fcntl.LOCK_EX)
        yield
        assert term() == before, "there was an election"
        held.write(b"x")  # This fails if the lock was lost.
        with contextlib.suppress(BlockingIOError):
            fcntl.flock(rival, fcntl.LOCK_EX | fcntl.LOCK_NB)
            raise AssertionError("another node got the lock")
    expect_all_threads()


@contextlib.contextmanager
def daemon_cgroup(quota_us=None):
    """Moves the daemon and its keeper to a new cgroup, and yields its list of processes."""
    root = Path(os.environ["CPU_CGROUPS"])
    is_v1 = (root / "cpu.shares").exists()
    pattern = r"[:,]cpu(?:,\w+)*:/(.*)" if is_v1 else r"0::/(.*)"
    home = root / re.search(pattern, Path("/proc/self/cgroup").read_text())[1]
    keeper = re.search(r"PPid:\s*(\d+)", Path(f"/proc/{daemon()}/status").read_text())[1]
    group = root / WORK.name
    members = group / "cgroup.procs"
    group.mkdir()
    try:
        if quota_us:
            (group / ("cpu.cfs_quota_us" if is_v1 else "cpu.max")).write_text(str(quota_us))
        for pid in (keeper, daemon()):
            members.write_text(str(pid))
        yield members
    finally:
        for pid in members.read_text().split():
            with contextlib.suppress(ProcessLookupError):
                (home / "cgroup.procs").write_text(pid)
        group.rmdir()


@contextlib.contextmanager
def stopped_load(members=None):
    """Yields a stopped process group with two busy loops for each processor."""
    loops, group = [], 0
    try:
        for processor in 2 * list(PROCESSORS):
            loop = subprocess.Popen(
                ["sh", "-c", "while :; do :; done"], preexec_fn=lambda: os.setpgid(0, group)
            )
            loops.append(loop)
            group = loops[0].pid
            os.sched_setaffinity(loop.pid, {processor})
            if members:
                members.write_text(str(loop.pid))
        os.killpg(group, signal.SIGSTOP)
        yield group
    finally:
        for loop in loops:
            loop.kill()
            loop.wait()


def order_starvation(where, skip, load):
    (WORK / "order").write_text(f"{where} {skip} {load}")
    (WORK / "order").rename(WORK / "starve")


def starve_once(where, skip, load, meanwhile=None):
    """Has tests/lib/preload/starve.c start the load, and keeps calling under it."""
    order, done = WORK / "starve", WORK / "starve.done"
    order_starvation(where, skip, load)
    deadline = time.monotonic() + WAIT_LIMIT_S
    action = meanwhile and ThreadPoolExecutor().submit(meanwhile, order)
    while order.exists():
        assert time.monotonic() < deadline, "no worker became the companion"
        call()
        if where == "loop":  # A worker runs the loop to propose a change.
            os.utime(f"{MOUNT}/key")
    deadline = time.monotonic() + SATURATED_S
    while time.monotonic() < deadline:
        call(1)
        (OTHER / "written").write_text("value")
    if action:
        action.result()
    os.killpg(load, signal.SIGSTOP)
    took_ms = int(done.read_text())
    done.unlink()
    return took_ms


def starve(load, meanwhile=None):
    places = [("loop", 0), ("loop", 7), ("mutex", 0), ("mutex", 3), ("mutex", 10)]
    with undisturbed():
        times = [starve_once(where, skip, load, meanwhile) for where, skip in places]
    print(f"20 ms of work took {times} ms")
    assert max(times) <= STARVED_MS_MAX


# ---- Scenarios ----------------------------------------------------------


def follows():
    for processor in sorted(PROCESSORS)[:4]:
        os.sched_setaffinity(0, {processor})
        assert any(os.sched_getaffinity(need_companion()) == {processor} for _ in range(100))
    expect_all_threads()


def absent():
    assert find_companion(2) is None


def idle():
    need_companion()
    time.sleep(0.3)
    files = [Path(f"/proc/{tid}/task/{tid}/schedstat") for tid in threads("fs-worker")]
    before = [file.read_text() for file in files]
    time.sleep(1)
    assert before == [file.read_text() for file in files], "a worker has run"


def inherit():
    """Closing a written file starts the threads that read /proc."""
    assert not threads("fs-proc"), "those threads exist already"
    need_companion()
    with open(MOUNT / "empty", "w"):
        pass
    assert threads("fs-proc")
    expect_all_threads()


def inside():
    with daemon_cgroup() as members, stopped_load(members) as load:
        starve(load)


def outside():
    with daemon_cgroup(), stopped_load() as load:
        starve(load)


def ungrouped():
    with stopped_load() as load:
        starve(load)


def quota():
    with daemon_cgroup(quota_us=100_000) as members, stopped_load(members) as load:
        starve(load)


def reload():
    failures = []

    def reload_when_starved(order):
        deadline = time.monotonic() + WAIT_LIMIT_S
        while order.exists() and time.monotonic() < deadline:
            time.sleep(0.005)
        failures.append(subprocess.call([os.environ["HUFFCTL"], "reload", "--mount", MOUNT]))

    with daemon_cgroup() as members, stopped_load(members) as load:
        starve(load, reload_when_starved)
    assert not any(failures)


def saturated():
    """The next node has --no-caller-affinity. The two take turns."""
    calls = {MOUNT: 0, OTHER: 0}
    with undisturbed(), stopped_load() as load:
        os.killpg(load, signal.SIGCONT)
        for mount in 10 * [MOUNT, OTHER]:
            deadline = time.monotonic() + 0.5
            while time.monotonic() < deadline:
                os.stat(f"{mount}/key")
                calls[mount] += 1
    print(f"{calls[MOUNT]} calls with the option on, and {calls[OTHER]} with it off")
    assert calls[MOUNT] >= 0.7 * calls[OTHER]


def caller():
    """The caller alternates between calls and computing, at last on all processors."""
    with undisturbed(), stopped_load() as load:
        for seconds in 40 * [0.02] + 2 * [SATURATED_S]:
            tid = need_companion()
            if seconds == SATURATED_S:
                os.killpg(load, signal.SIGCONT)
            began = time.monotonic()
            while os.sched_getscheduler(tid) == os.SCHED_IDLE:
                assert time.monotonic() < began + STARVED_MS_MAX / 1000
            while time.monotonic() < began + seconds:
                pass
            os.killpg(load, signal.SIGSTOP)


def rationed():
    """Each companion stalls at once."""
    order = WORK / "starve"
    stalls, seconds = -1, 5
    deadline = time.monotonic() + seconds
    with stopped_load() as load:
        os.killpg(load, signal.SIGKILL)
        while time.monotonic() < deadline:
            if not order.exists():
                stalls += 1
                order_starvation("mutex", 0, load)
            call()
        order.unlink(missing_ok=True)
    call()
    (WORK / "starve.done").unlink()
    print(f"{stalls} stalls in {seconds} s")
    assert 5 <= stalls <= 12 + 5 * seconds


def blocked():
    """tests/lib/preload/slowreply.c blocks one worker after another, in a STATFS."""
    order, held, callers = WORK / "slowreply", [], []

    def block_worker():
        order.write_text("96")
        callers.append(threading.Thread(target=os.statvfs, args=[MOUNT]))
        callers[-1].start()
        while order.exists():
            time.sleep(0.01)
        held.append((WORK / "slowreply.held").rename(WORK / f"held{len(held)}"))

    try:
        block_worker()
        block_worker()
        ungrouped()  # The other two are the companion and its guard.
        block_worker()
        absent()  # The last one would have no guard.
    finally:
        for file in held:
            file.unlink()
        for thread in callers:
            thread.join()


def executing():
    """One thread calls while another one of its process calls execve(2)."""
    program = (
        "import os, sys, threading, time\n"
        "def call():\n"
        "    while True: os.stat(sys.argv[1])\n"
        "file = open(sys.argv[1], 'a')\n"
        "threading.Thread(target=call).start()\n"
        "time.sleep(0.05)\n"
        "os.execv('/bin/true', ['true'])\n"
    )
    with undisturbed():
        for _ in range(30):
            subprocess.run([sys.executable, "-c", program, MOUNT / "key"], check=True, timeout=10)


def administrator():
    """Each setting is made while there is a companion, as taskset -a and chrt -a would."""
    none, first = os.sched_param(0), {min(PROCESSORS)}

    def set_all(function, *arguments):
        for tid in sorted(threads(), key=lambda tid: tid != daemon()):
            function(tid, *arguments)

    def renice(tid, value):
        os.setpriority(os.PRIO_PROCESS, tid, value)

    need_companion()
    set_all(os.sched_setaffinity, first)
    expect_all_threads(processors=first)
    absent()
    set_all(os.sched_setaffinity, PROCESSORS)
    for policy in (os.SCHED_BATCH, os.SCHED_IDLE):
        need_companion()
        set_all(os.sched_setscheduler, policy, none)
        call(2000)
        expect_all_threads(policy)
        set_all(os.sched_setscheduler, os.SCHED_OTHER, none)
    for value in (-5, 5):
        need_companion()
        set_all(renice, value)
        expect_all_threads()
        absent()
        assert {os.getpriority(os.PRIO_PROCESS, tid) for tid in threads()} == {value}
        set_all(renice, 0)


def revoked():
    """The daemon has RLIMIT_NICE instead of CAP_SYS_NICE, and loses it."""
    need_companion()
    resource.prlimit(daemon(), resource.RLIMIT_NICE, (0, 0))
    for _ in range(10):
        time.sleep(0.05)
        call()
    assert len(threads("fs-worker")) >= 3
    expect_all_threads()
    absent()


globals()[sys.argv[3]]()
