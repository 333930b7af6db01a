#!/usr/bin/env python3
"""The cases of posix/mmap.sh. Usage: mappings.py CASE A B

A and B are the same directory on two mounts, or on one. Every function with the
parameters (a, b) is a case.
"""

import mmap
import os
import signal
import sys

PAGE = mmap.PAGESIZE


def write_file(path, data):
    with open(path, "wb") as file:
        file.write(data)


def value(path):
    with open(path, "rb") as file:
        return file.read()


def mapped(path, prot=mmap.PROT_READ, flags=mmap.MAP_SHARED, size=0):
    """Maps the file through a descriptor of its own."""
    writes = prot & mmap.PROT_WRITE and flags == mmap.MAP_SHARED
    fd = os.open(path, os.O_RDWR if writes else os.O_RDONLY)
    try:
        return mmap.mmap(fd, size, flags=flags, prot=prot)
    finally:
        os.close(fd)


WRITE = mmap.PROT_READ | mmap.PROT_WRITE


def equal(found, expected):
    assert found == expected, f"found {found!r}, expected {expected!r}"


def a_value_can_be_mapped(a, b):
    write_file(a + "/k", b"value\n")
    for flags in (mmap.MAP_SHARED, mmap.MAP_PRIVATE):
        equal(mapped(b + "/k", flags=flags)[:], b"value\n")


def a_private_mapping_changes_nothing(a, b):
    write_file(a + "/k", b"value\n")
    m = mapped(b + "/k", prot=WRITE, flags=mmap.MAP_PRIVATE)
    m[0:5] = b"VALUE"
    equal(m[:], b"VALUE\n")
    m.close()
    equal(value(a + "/k"), b"value\n")


def flushed_pages_are_visible_elsewhere(a, b):
    data = bytearray(os.urandom(3 * 1024 * 1024 + 17))
    write_file(a + "/k", data)
    m = mapped(a + "/k", prot=WRITE)
    for at in (0, 1, PAGE - 1, 10 * PAGE, len(data) - 1):
        m[at] = data[at] = data[at] ^ 0xFF
    m[100000:300000] = data[100000:300000] = os.urandom(200000)
    m.flush()
    equal(value(b + "/k") == data, True)
    # The mapping is still usable after a flush.
    m[5] = data[5] = data[5] ^ 0xFF
    m.flush()
    equal(value(b + "/k") == data, True)
    m.close()
    equal(os.stat(b + "/k").st_size, len(data))


def unmapping_writes_dirty_pages(a, b):
    write_file(a + "/k", b"0123456789")
    m = mapped(a + "/k", prot=WRITE)
    m[0] = ord("x")
    m.close()
    equal(value(b + "/k"), b"x123456789")


def pages_of_a_killed_process_are_written(a, b):
    write_file(a + "/k", b"0123456789")
    ready_r, ready_w = os.pipe()
    child = os.fork()
    if child == 0:
        m = mapped(a + "/k", prot=WRITE)
        m[0] = ord("x")
        os.write(ready_w, b".")
        signal.pause()
    os.read(ready_r, 1)
    os.kill(child, signal.SIGKILL)
    os.waitpid(child, 0)
    equal(value(b + "/k"), b"x123456789")


def a_later_mapping_has_the_newest_value(a, b):
    write_file(a + "/k", b"first." + bytes(2 * PAGE))
    fd = os.open(b + "/k", os.O_RDWR)
    early = mapped(b + "/k")
    equal(early[0:6], b"first.")
    for n in range(20):
        new = b"new%03d" % n
        with open(a + "/k", "r+b") as file:
            file.write(new)
            file.seek(PAGE)
            file.write(new)
        # Map through an old descriptor and through a new one.
        with mmap.mmap(fd, 2 * PAGE, prot=mmap.PROT_READ) as m:
            equal(m[0:6], new)
            equal(m[PAGE : PAGE + 6], new)
        with mapped(b + "/k", flags=mmap.MAP_PRIVATE) as m:
            equal(m[0:6], new)
        equal(early[0:6], new)  # The open has refreshed this mapping too.
    os.close(fd)


def a_later_mapping_has_the_newest_size(a, b):
    write_file(a + "/k", bytes(100))
    equal(len(mapped(b + "/k")), 100)
    with open(a + "/k", "ab") as file:
        file.write(b"x" * (2 * PAGE))
    m = mapped(b + "/k")
    equal(len(m), 100 + 2 * PAGE)
    equal(m[100 : 2 * PAGE + 100], b"x" * (2 * PAGE))
    os.truncate(a + "/k", 50)
    equal(len(mapped(b + "/k")), 50)


def read_and_write_see_the_mapping_of_this_node(a, b):
    write_file(a + "/k", bytes(PAGE))
    m = mapped(a + "/k", prot=WRITE)
    fd = os.open(a + "/k", os.O_RDWR)
    for n in range(20):
        text = b"%06d" % n
        m[0:6] = text
        equal(os.pread(fd, 6, 0), text)
        equal(value(b + "/k")[0:6], text)  # pread() wrote the page back.
        os.pwrite(fd, text[::-1], 100)
        equal(m[100:106], text[::-1])
    os.close(fd)


def two_processes_share_a_mapping(a, b):
    del b  # Pages are shared only within one node.
    write_file(a + "/k", bytes(PAGE))
    m = mapped(a + "/k", prot=WRITE)
    child = os.fork()
    if child == 0:
        other = mapped(a + "/k", prot=WRITE)
        while other[0] != 1:
            pass
        other[1] = 2
        os._exit(0)
    m[0] = 1
    equal(os.waitpid(child, 0)[1], 0)
    equal(m[1], 2)


def writeback_does_not_extend_a_file(a, b):
    write_file(a + "/k", b"x" * 5000)
    m = mapped(a + "/k", prot=WRITE)
    m[4999] = ord("y")
    m.flush()
    for directory in (a, b):
        equal(os.stat(directory + "/k").st_size, 5000)
        equal(value(directory + "/k"), b"x" * 4999 + b"y")


def writeback_does_not_undo_a_truncation(a, b):
    for size in (0, 100, PAGE, PAGE + 100):
        write_file(a + "/k", b"x" * (3 * PAGE))
        m = mapped(a + "/k", prot=WRITE)
        for at in range(0, 3 * PAGE, 10):
            m[at] = ord("y")
        os.truncate(a + "/k", size)  # Another node may not.
        m.flush()
        m.close()
        for directory in (b, a):
            equal(os.stat(directory + "/k").st_size, size)
            equal(value(directory + "/k"), (b"y" + b"x" * 9) * (size // 10)
                  + b"yxxxxxxxxx"[: size % 10])


def writeback_ignores_o_append(a, b):
    write_file(a + "/k", b"0123456789")
    fd = os.open(a + "/k", os.O_RDWR | os.O_APPEND)
    m = mmap.mmap(fd, 10)
    os.write(fd, b"more")
    m[0] = ord("x")
    m.flush()
    os.close(fd)
    equal(value(b + "/k"), b"x123456789more")


def a_new_file_is_extended_and_filled(a, b):
    fd = os.open(a + "/new", os.O_RDWR | os.O_CREAT | os.O_TRUNC)
    os.ftruncate(fd, 1024 * 1024)
    m = mmap.mmap(fd, 1024 * 1024)
    os.close(fd)
    m[500000:500005] = b"value"
    m.flush()
    equal(value(b + "/new"),
          bytes(500000) + b"value" + bytes(1024 * 1024 - 500005))
    m.close()
    os.unlink(b + "/new")


def a_file_is_replaced_under_its_mapping(a, b):
    write_file(a + "/k", b"old value")
    m = mapped(a + "/k", prot=WRITE)
    write_file(b + "/k2", b"new value")
    os.rename(b + "/k2", b + "/k")
    m[0:3] = b"OLD"
    m.flush()
    equal(m[:], b"OLD value")
    equal(value(a + "/k"), b"new value")


def an_unlinked_file_stays_mapped(a, b):
    write_file(a + "/gone", b"x" * (2 * PAGE))
    m = mapped(a + "/gone", prot=WRITE)
    os.unlink(b + "/gone")
    m[PAGE] = ord("y")
    m.flush()
    equal(m[PAGE - 1 : PAGE + 2], b"xyx")
    m.close()
    equal(os.path.exists(a + "/gone"), False)


def a_writable_mapping_needs_write_access(a, b):
    write_file(a + "/k", b"value")
    fd = os.open(b + "/k", os.O_RDONLY)
    try:
        mmap.mmap(fd, 5, flags=mmap.MAP_SHARED, prot=WRITE)
    except PermissionError:
        return
    raise AssertionError("it could be mapped")


def main():
    rule, a, b = sys.argv[1:]
    globals()[rule](a, b)


main()
