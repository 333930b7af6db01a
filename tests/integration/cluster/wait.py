#!/usr/bin/env python3
"""Test cases for the attribute user.huffleraft.wait.REVISION.

Usage: wait.py CASE MOUNT OTHER [REVISION]. A case waits at MOUNT, in a new directory, and makes its
changes at OTHER.
"""
import errno
import os
import signal
import subprocess
import sys
import threading
import time
from concurrent.futures import Future

sys.path.insert(0, sys.path[0] + "/../lib")
from errnos import fails

CASE, MOUNT, OTHER = sys.argv[1:4]
HERE, THERE = f"{MOUNT}/{CASE}", f"{OTHER}/{CASE}"
PREFIX = "user.huffleraft.wait."
USER_WAITS_MAX = 1024
SOON_SECONDS = 20  # Less than a wait lasts.
TREE = "mkdir -p top/dir/sub top/dir2; echo 1 | tee top/dir/sub/key top/file top/file2; ln top/file top/link"

# A path, a change, and whether that ends a wait on the path.
CHANGES = [
    ("top/dir", "echo 2 >top/dir/sub/key", True),
    ("top/dir", "mkdir top/dir/new", True),
    ("top/dir", "rm top/dir/sub/key", True),
    ("top/dir", "chmod 700 top/dir", True),
    ("top/dir", "mv top/file2 top/dir", True),
    ("top/dir", "mv top/dir/sub top", True),
    ("top/dir", "mv top/dir top/moved", True),
    ("top/dir", "mv top moved", True),
    ("top/dir2", "rmdir top/dir2", True),
    ("top/dir", "touch top/dir2/key", False),
    ("top/dir", "touch top", False),
    ("top/dir", "setfattr -n user.huffctl.ended -v 1 top/dir/sub/key", False),
    ("top/file2", "echo 2 >top/file2", True),
    ("top/file2", "setfattr -n user.huffleraft.ttl -v 1ms top/file2", True),
    ("top/file2", "mv top/dir/sub/key top/file2", True),
    ("top/file", "echo 2 >top/file2", False),
    ("top/link", "echo 2 >top/file", True),
    ("top/link", "rm top/link", True),
    ("top/link", "mv top/file2 top/link", True),
]


def shell(script, directory=THERE):
    subprocess.run(["sh", "-ec", script], cwd=directory, check=True, stdout=subprocess.DEVNULL)


def revision():
    with open(MOUNT + "/.revision") as f:
        return int(f.read())


def watchers():
    with open(MOUNT + "/.metrics") as f:
        return next(int(line.split()[1]) for line in f if line.startswith("huffleraft_watchers "))


def await_watchers(n):
    end = time.monotonic() + SOON_SECONDS
    while watchers() != n:
        assert time.monotonic() < end, (watchers(), n)
        time.sleep(0.005)


def wait(path, after):
    return os.getxattr(path, f"{PREFIX}{after}").decode()


def start_waits(path, after, n=1):
    """Returns the futures of n waits, once the daemon has begun them."""
    def run(future):
        try:
            future.set_result(wait(path, after))
        except OSError as e:
            future.set_exception(e)

    before = watchers()
    futures = [Future() for _ in range(n)]
    for future in futures:
        threading.Thread(target=run, args=[future], daemon=True).start()
    await_watchers(before + n)
    return futures


def expect_change(future, after):
    number, word = future.result(SOON_SECONDS).split()
    assert word == "changed" and after < int(number) <= revision(), (number, word, after)


def expect_to_block(path, after):
    """Ends the wait by a change of its path."""
    [future] = start_waits(path, after)
    time.sleep(0.05)
    assert not future.done(), future.result()
    before = revision()
    os.utime(path)
    expect_change(future, before)


def touch_elsewhere(n):
    """Causes n events."""
    fd = os.open(THERE, os.O_RDONLY)
    for _ in range(n):
        os.utime(fd)
    os.close(fd)


def changes():
    for i, (path, script, ends) in enumerate(CHANGES):
        print(path, script, ends, flush=True)
        os.mkdir(f"{THERE}/{i}")
        shell(TREE, f"{THERE}/{i}")
        after = revision()
        fd = os.open(f"{HERE}/{i}/{path}", os.O_RDONLY)
        [future] = start_waits(f"{HERE}/{i}/{path}", after)
        shell(script, f"{THERE}/{i}")
        if not ends:
            after = revision()
            time.sleep(0.05)
            assert not future.done(), future.result()
            os.utime(fd)
        expect_change(future, after)
        assert wait(fd, after).endswith(" changed"), "a later call must find the change too"
        os.close(fd)


def revisions():
    shell("mkdir dir; echo 1 >dir/key")
    now = revision()
    for after in 0, now - 1, now + 1, 2**64 - 1, 10**30:
        assert wait(HERE + "/dir", after) == f"{now} changed", after
    expect_to_block(HERE + "/dir", now)
    expect_to_block(MOUNT, revision())


def make_history():
    """Prepares the next case, which needs a restart of the node first."""
    shell("mkdir quiet changed; echo 1 >linked; ln linked link")
    with open(THERE + "/after", "w") as f:
        f.write(str(revision()))
    touch_elsewhere(200)
    shell("touch changed linked; setfattr -n user.huffctl.ended -v 1 quiet")


def history():
    past = MOUNT + "/make_history/"
    with open(past + "after") as f:
        after = int(f.read())
    for name in "changed", "link":
        assert wait(past + name, after) == f"{revision()} changed"
    expect_to_block(past + "quiet", after)


def burst():
    """Keeps a user's share of waits going through the history, until it is killed."""
    def run():
        while True:
            try:
                wait(MOUNT + "/quiet", sys.argv[4])
            except OSError:
                time.sleep(0.1)

    for _ in range(USER_WAITS_MAX):
        threading.Thread(target=run).start()
    print("started", flush=True)


def many_events():
    touch_elsewhere(8000)


def errors():
    for text in "", "x", "1x", "-1", " 1":
        fails(errno.EINVAL, wait, HERE, text)
    fails(errno.ENODATA, wait, MOUNT + "/.status", 0)
    fails(errno.ENODATA, wait, f"{MOUNT}/.stale/{CASE}", 0)
    fails(errno.EINVAL, os.setxattr, HERE, PREFIX + "1", b"")
    shell("echo 1 >key")
    fd = os.open(HERE + "/key", os.O_RDONLY)
    shell("rm key")
    fails(errno.ESTALE, wait, fd, revision())


def new_file():
    fd = os.open(HERE + "/key", os.O_WRONLY | os.O_CREAT)
    assert wait(fd, revision()).endswith(" changed")
    expect_to_block(fd, revision())


def signals():
    signal.signal(signal.SIGALRM, lambda *_: None)
    after = revision()
    delays = []
    for _ in range(3):  # Other calls end a second after the signal.
        begin = time.monotonic()
        signal.setitimer(signal.ITIMER_REAL, 0.1, 0.1)
        fails(errno.EINTR, wait, HERE, after)
        signal.setitimer(signal.ITIMER_REAL, 0)
        delays.append(time.monotonic() - begin)
    assert min(delays) < 1, delays
    before = watchers()
    child = subprocess.Popen(["getfattr", "-n", f"{PREFIX}{revision()}", HERE])
    await_watchers(before + 1)
    child.kill()
    child.wait(SOON_SECONDS)
    await_watchers(before)


def as_user(uid, call):
    pid = os.fork()
    if pid == 0:
        os.setgroups([4200])
        os.setresgid(uid, uid, uid)
        os.setresuid(uid, uid, uid)
        call()
        os._exit(0)
    return pid


def succeeds_as(uid, call):
    assert os.waitpid(as_user(uid, call), 0)[1] == 0


def permissions():
    shell("install -d -m 711 closed; install -d -m 750 -g 4200 shared; install -m 600 /dev/null secret")
    succeeds_as(4100, lambda: fails(errno.EACCES, wait, HERE + "/closed", 0))
    succeeds_as(4100, lambda: fails(errno.EACCES, wait, HERE + "/secret", 0))
    succeeds_as(4100, lambda: wait(HERE + "/shared", 0))


def share():
    def exhaust():
        futures = start_waits(HERE, after, USER_WAITS_MAX)
        fails(errno.ENFILE, wait, HERE, 0)
        with open(MOUNT + "/.error") as f:
            assert "too many calls that wait" in f.read()
        os.write(full, b"x")
        for future in futures:
            expect_change(future, after)

    after = revision()
    is_full, full = os.pipe()
    pid = as_user(4100, exhaust)
    os.close(full)
    assert os.read(is_full, 1) == b"x"
    succeeds_as(4101, lambda: wait(HERE, 0))
    wait(HERE, 0)
    shell("touch key")
    assert os.waitpid(pid, 0)[1] == 0
    succeeds_as(4100, lambda: wait(HERE, 0))


def time_limit():
    shell("mkdir dir")
    begin = time.monotonic()
    [future] = start_waits(HERE + "/dir", revision())
    touch_elsewhere(3)
    assert future.result(60) == f"{revision()} quiet"
    assert 29 < time.monotonic() - begin


threading.stack_size(256 * 1024)
os.mkdir(THERE)
globals()[CASE]()
