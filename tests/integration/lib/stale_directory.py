#!/usr/bin/env python3
"""Races rmdir or rename with a remote move; see posix/stale_directory.sh.

DIR1 and DIR2 are one directory on two mounts. The second mount moves a
non-empty directory `d` to `x/e` and creates a new, empty `d`. The first mount
removes the new `d` while its kernel still associates that name with the old
directory. The moved directory must remain usable. HOW is rmdir or rename.

Usage: stale_directory.py CASE DIR1 DIR2 [ARGUMENT...]

  late HOW FILE [S]  slowreply.so, controlled by FILE, delays the reply to a
                     LOOKUP of DIR1; `e` may take S seconds to become usable
  stopped HOW PID    DIR1's node, PID, is stopped during the move
  raced HOW ROUNDS   the two mounts race without synchronisation
  needless           without a race, open directories are not disturbed
"""

import ctypes
import errno
import os
import signal
import sys
import threading
import time

LOOKUP_LEN = 144  # The size of a LOOKUP reply in bytes.
NAMES = [f"n{i}" for i in range(5)]
LIMIT_S = 10
RENAME_EXCHANGE = 2
LIBC = ctypes.CDLL(None, use_errno=True)


def wait(text, condition, limit_s=LIMIT_S):
    deadline = time.monotonic() + limit_s
    while not condition():
        assert time.monotonic() < deadline, f"no {text}"
        time.sleep(0.002)


class Scene:
    """Creates the directories. With is_known, the first mount opens `d`."""

    def __init__(self, one, two, is_known=True):
        self.one, self.two = one, two
        self.dir = os.open(one, os.O_RDONLY)
        os.mkdir("x", dir_fd=self.dir)
        self.x = os.open("x", os.O_RDONLY, dir_fd=self.dir)
        self.e = one + "/x/e"
        os.mkdir(two + "/d")
        for name in NAMES:
            os.mkdir(f"{two}/d/{name}")
        self.open = None
        if is_known:
            self.open = os.open("d", os.O_RDONLY, dir_fd=self.dir)

    def prepare(self, how):
        if how == "rename":
            os.mkdir("s", dir_fd=self.dir)

    def remove(self, how):
        if how == "rmdir":
            os.rmdir("d", dir_fd=self.dir)
        else:
            os.rename("s", "d", src_dir_fd=self.dir, dst_dir_fd=self.dir)

    def replace(self):
        """Moves `d` away and creates a new one, on the second mount."""
        os.rename(self.two + "/d", self.two + "/x/e")
        os.mkdir(self.two + "/d")

    def is_complete(self):
        """Lists `e` through `x`, because the kernel has locked the parent."""
        e = os.open("e", os.O_RDONLY, dir_fd=self.x)
        names = os.listdir(e)
        os.close(e)
        return sorted(names) == NAMES

    def check_moved(self, text, wait_s=0):
        """Checks that `e` is usable by its path, from the first try on."""
        assert sorted(os.listdir(self.two + "/x/e")) == NAMES
        if wait_s > 0:
            wait("names", self.is_complete, wait_s)
        for _ in range(2):
            found = sorted(os.listdir(self.e))
            assert found == NAMES, f"{text}: e has {found}"
            for name in NAMES:
                os.stat(f"{self.e}/{name}")
        os.mkdir(self.e + "/new")
        os.rmdir(self.e + "/new")

    def end(self):
        if self.open is not None:
            os.close(self.open)
        os.close(self.x)
        os.close(self.dir)
        for name in NAMES:
            os.rmdir(f"{self.two}/x/e/{name}")
        os.rmdir(self.two + "/x/e")
        os.rmdir(self.two + "/x")
        if os.path.exists(self.two + "/d"):
            os.rmdir(self.two + "/d")


class Removal(threading.Thread):
    """Removes `d` on the first mount, in the background."""

    def __init__(self, scene, how, tries=False):
        super().__init__(daemon=True)
        self.scene, self.how = scene, how
        self.tries = tries  # Retry until `d` is empty.
        self.error = None
        self.tid = None

    def run(self):
        self.tid = threading.get_native_id()
        deadline = time.monotonic() + LIMIT_S
        while True:
            try:
                self.scene.remove(self.how)
                return
            except OSError as error:
                if (
                    not self.tries
                    or error.errno != errno.ENOTEMPTY
                    or time.monotonic() > deadline
                ):
                    self.error = error
                    return

    def is_asleep(self):
        if self.tid is None:
            return False
        with open(f"/proc/self/task/{self.tid}/stat", encoding="utf-8") as f:
            return f.read().rpartition(")")[2].split()[0] == "S"

    def end(self):
        self.join(LIMIT_S)
        assert not self.is_alive(), "it does not return"


def late(one, two, how, file, wait_s="0"):
    held = file + ".held"

    def hold():
        with open(file + ".new", "w", encoding="utf-8") as f:
            f.write(str(LOOKUP_LEN))
        os.rename(file + ".new", file)

    scene = Scene(one, two, is_known=False)
    scene.prepare(how)
    hold()
    removal = Removal(scene, how)
    removal.start()
    try:
        wait("LOOKUP", lambda: os.path.exists(held))
        if how == "rename":
            hold()  # The first LOOKUP was for the source name.
            os.unlink(held)
            wait("second LOOKUP", lambda: os.path.exists(held))
        scene.replace()
        for _ in range(10):  # Let the kernel cache the name, if it may.
            assert scene.is_complete()
            time.sleep(0.02)
    finally:
        for name in (file, held):
            if os.path.exists(name):
                os.unlink(name)
    removal.end()
    if removal.error is not None:
        raise removal.error
    scene.check_moved(how, int(wait_s))
    scene.end()


def stop_when_cached(scene, pid):
    """Stops the node once the kernel can resolve `d` from its cache."""

    def need():
        os.access(".", os.W_OK | os.X_OK, dir_fd=scene.dir)
        os.close(os.open("d", os.O_PATH, dir_fd=scene.dir))

    deadline = time.monotonic() + LIMIT_S
    while True:
        need()
        os.kill(pid, signal.SIGSTOP)
        needing = threading.Thread(target=need, daemon=True)
        needing.start()
        needing.join(0.3)
        if not needing.is_alive():
            return
        os.kill(pid, signal.SIGCONT)
        assert time.monotonic() < deadline, "the kernel has not cached the name"
        needing.join(LIMIT_S)


def stopped(one, two, how, pid):
    """Covers names that the kernel has cached, so that it sends no LOOKUP."""
    scene = Scene(one, two)
    scene.prepare(how)
    stop_when_cached(scene, int(pid))
    try:
        removal = Removal(scene, how)
        removal.start()
        wait("call that waits", removal.is_asleep)
        scene.replace()
    finally:
        os.kill(int(pid), signal.SIGCONT)
    removal.end()
    if removal.error is not None:
        raise removal.error
    scene.check_moved(how)
    scene.end()


def exchange(path, other):
    rv = LIBC.renameat2(-1, path.encode(), -1, other.encode(), RENAME_EXCHANGE)
    return 0 if rv == 0 else ctypes.get_errno()


def raced(one, two, how, rounds):
    """Exchanges `d` with an empty `e` until the empty one is removed."""
    for n in range(int(rounds)):
        scene = Scene(one, two)
        scene.prepare(how)
        os.mkdir(two + "/x/e")
        removal = Removal(scene, how, tries=True)
        removal.start()
        while removal.is_alive():
            error = exchange(two + "/d", two + "/x/e")
            assert error in (0, errno.ENOENT), os.strerror(error)
        removal.end()
        assert removal.error is None, removal.error
        if not os.path.exists(two + "/x/e"):
            os.rename(two + "/d", two + "/x/e")
        elif os.path.exists(two + "/d/" + NAMES[0]):
            assert exchange(two + "/d", two + "/x/e") == 0
        scene.check_moved(f"{how}, round {n}")
        scene.end()


def needless(one, two):
    """A directory that was moved earlier stays usable through a descriptor."""
    scene = Scene(one, two)
    os.rename("d", "x/d", src_dir_fd=scene.dir, dst_dir_fd=scene.dir)
    os.mkdir("d", dir_fd=scene.dir)
    os.rmdir("d", dir_fd=scene.dir)
    os.rename("x/d", "d", src_dir_fd=scene.dir, dst_dir_fd=scene.dir)
    # inotify may have shown `d` in `x` to that kernel. See "Moved and removed files" in kernel.md.
    os.stat(two + "/d")
    for _ in range(10):
        scene.replace()
        os.stat(one + "/d")
        os.rmdir("d", dir_fd=scene.dir)
        scene.check_moved("needless")
        assert sorted(os.listdir(scene.open)) == NAMES
        os.rename(two + "/x/e", two + "/d")
        os.stat(one + "/d")
        assert sorted(os.listdir(scene.open)) == NAMES
    os.rename(two + "/d", two + "/x/e")
    scene.end()


KINDS = {"late": late, "stopped": stopped, "raced": raced, "needless": needless}

if __name__ == "__main__":
    KINDS[sys.argv[1]](*sys.argv[2:])
