#!/usr/bin/env python3
"""Readers that must get one whole value while the file is replaced.

Usage: whole_values.py CASE KEY OTHER_KEY

OTHER_KEY is the same file on another node.
"""

import concurrent.futures
import fcntl
import os
import subprocess
import sys
import threading
import time

CASE, KEY, OTHER_KEY = sys.argv[1:]
ACTORS_MAX = 64  # As in fs/file/handle.h.


def echo(value, path=OTHER_KEY, redirection=">"):
    """Writes from another process."""
    subprocess.run(["sh", "-c", f'printf %s "$0" {redirection}"$1"', value, path], check=True)


def read_by_size(expected, change, measure=os.fstat):
    """Reads as many bytes as fstat has reported, and then the rest."""
    while True:
        echo("80")
        fd = os.open(KEY, os.O_RDONLY)
        began = time.monotonic()
        size = measure(fd).st_size
        change()
        found = os.read(fd, size), os.read(fd, 100)
        os.close(fd)
        if found == expected:
            return
        # The guarantee ends after a second.
        assert time.monotonic() > began + 1, found


def fstat_and_read_give_the_old_value_after_a_remote_overwrite():
    read_by_size((b"80", b""), lambda: echo("9090"))


def fstat_and_read_give_the_old_value_after_a_local_overwrite():
    read_by_size((b"80", b""), lambda: echo("9090", KEY))


def a_later_fstat_of_the_same_thread_does_not_cut_the_value():
    read_by_size((b"80", b""), lambda: (echo("9090"), os.stat(KEY)))


def the_fstat_may_come_from_another_thread():
    pool = concurrent.futures.ThreadPoolExecutor(1)
    read_by_size((b"80", b""), lambda: echo("9090"), lambda fd: pool.submit(os.fstat, fd).result())


def a_read_sees_a_write_in_place():
    read_by_size((b"90", b"90"), lambda: echo("9090", redirection="1<>"))


def a_read_sees_an_append():
    read_by_size((b"80", b"80"), lambda: echo("80", redirection=">>"))


def overwrite():
    with open(KEY, "w") as file:
        file.write("9090")


def a_read_sees_an_overwrite_by_its_own_process():
    read_by_size((b"90", b"90"), overwrite)


def a_read_sees_what_followed_a_truncation_by_its_own_process():
    read_by_size((b"90", b"90"), lambda: (os.truncate(KEY, 1), echo("9090")))


def a_read_sees_a_swap_by_its_own_process():
    def swap():
        revision = int(os.getxattr(KEY, "user.huffleraft.rev"))
        os.setxattr(KEY, f"user.huffleraft.if_rev.{revision}", b"9090")

    read_by_size((b"90", b"90"), swap)


def a_read_sees_what_preceded_its_lock_on_another_file():
    with open(KEY + ".lock", "w") as lock:
        read_by_size((b"90", b"90"), lambda: (echo("9090"), fcntl.flock(lock, fcntl.LOCK_EX)))


def in_ended_thread(action):
    thread = threading.Thread(target=action)
    thread.start()
    thread.join()
    while os.path.exists(f"/proc/self/task/{thread.native_id}"):
        time.sleep(0.001)


def a_read_sees_an_overwrite_by_a_thread_that_has_ended():
    read_by_size((b"90", b"90"), lambda: in_ended_thread(overwrite))


def a_read_sees_what_preceded_the_lock_of_a_thread_that_has_ended():
    with open(KEY + ".lock", "w") as lock:
        read_by_size((b"90", b"90"),
                     lambda: (echo("9090"), in_ended_thread(lambda: fcntl.flock(lock, fcntl.LOCK_EX))))


def beside_stranger(expected, change):
    """After the change, a process locks another file. It shares our slot in the daemon."""
    orders, answers = os.pipe(), os.pipe()
    echo("", KEY + ".other")
    while (pid := os.fork()) != 0 and (pid - os.getpid()) % ACTORS_MAX != 0:
        os.waitpid(pid, 0)
    if pid == 0:
        os.close(orders[1])
        while (os.getpid() - os.getppid()) % ACTORS_MAX == 0 and os.read(orders[0], 1):
            with open(KEY + ".other") as lock:
                fcntl.flock(lock, fcntl.LOCK_SH)
            os.write(answers[1], b".")
        os._exit(0)
    read_by_size(expected, lambda: (change(), os.write(orders[1], b"."), os.read(answers[0], 1)))


def the_lock_of_another_process_hides_no_own_write():
    beside_stranger((b"90", b"90"), overwrite)


def the_lock_of_another_process_does_not_cut_the_value():
    beside_stranger((b"80", b""), lambda: echo("9090"))


def the_stat_of_another_process_makes_no_read_old():
    echo("80")
    fd = os.open(KEY, os.O_RDONLY)
    subprocess.run(["stat", KEY], check=True, stdout=subprocess.DEVNULL)
    echo("9090")
    assert os.read(fd, 2) == b"90"


def sendfile_after(change):
    """Returns the count of a second sendfile that bypasses the page cache."""
    echo("old")
    fd = os.open(KEY, os.O_RDONLY | os.O_DIRECT)
    copy = os.memfd_create("copy")
    assert os.sendfile(copy, fd, None, 1 << 20) == 3
    change()
    return os.sendfile(copy, fd, None, 1 << 20)


def sendfile_without_the_page_cache_ends_with_its_value():
    assert sendfile_after(lambda: echo("a longer value")) == 0


def sendfile_goes_on_into_appended_bytes():
    assert sendfile_after(lambda: echo("more", redirection=">>")) == 4


def a_reader_that_has_seen_the_end_goes_on_in_a_new_value():
    echo("old")
    fd = os.open(KEY, os.O_RDONLY)
    assert (os.read(fd, 100), os.read(fd, 100)) == (b"old", b"")
    echo("new value")
    assert os.read(fd, 100) == b" value"


globals()[CASE]()
