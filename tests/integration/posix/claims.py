#!/usr/bin/env python3
"""The cases of posix/claims.sh. Usage: claims.py CASE A B DATA

A and B are the mounts of two nodes, and DATA is the data directory of A's node.
Every function with the parameters (a, b) is a case that needs no more than that.
"""

import contextlib
import ctypes
import errno
import fcntl
import itertools
import json
import mmap
import os
import re
import shutil
import signal
import sqlite3
import struct
import subprocess
import sys
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor

sys.path.insert(0, sys.path[0] + "/../lib")
from errnos import fails
from locks import getlk, is_busy, lock, opened, until, waits
from mappers import NOBODY, equal, get, mapped, put, start

PAGE = mmap.PAGESIZE
LARGE = 16 * 1024 * 1024
KINDS = ("flock", "posix", "ofd")


def requests(mount, operation):
    """Returns how many of the kernel's requests of that kind were answered."""
    lines = re.findall(rf'fuse_ops_total{{op="{operation}".*}} (\d+)',
                       get(mount + "/.metrics").decode())
    assert lines, f"no {operation} is counted"
    return sum(map(int, lines))


def page_reads(mount, action):
    first = requests(mount, "read")
    before = requests(mount, "read")
    action()
    return requests(mount, "read") - before - (before - first)


def daemon():
    return int(get(DATA + "/LOCK"))


def reload(mount):
    subprocess.run([os.environ["HUFFCTL"], "reload", "--mount", mount], check=True)


def add_one(fd, pages, kind, offset=0):
    lock(fd, kind, "exclusive")
    struct.pack_into("Q", pages, offset, struct.unpack_from("Q", pages, offset)[0] + 1)
    lock(fd, kind, "unlock")


def counter(path):
    return struct.unpack_from("Q", get(path))[0]


def claims(path):
    """Returns the kind and the node of each claim on the file."""
    ino = os.stat(path).st_ino
    return [(entry["kind"], entry["node"])
            for entry in json.loads(get(os.path.dirname(path) + "/.locks"))["locks"]
            if entry["inode"] == ino and entry["kind"] in ("mapping", "program")]


def name_of(mount):
    return json.loads(get(mount + "/.status.json"))["name"]


def close(fd, pages):
    pages.close()
    os.close(fd)


def huffctl(status, *args, user=None):
    """Expects that exit status, and returns the messages."""
    program = os.open(os.environ["HUFFCTL"], os.O_RDONLY)  # Its path may be closed to the user.
    result = subprocess.run([f"/proc/self/fd/{program}", *args], pass_fds=[program], user=user,
                            stderr=subprocess.PIPE, text=True, check=False)
    assert result.returncode == status, result
    return result.stderr


# ---- The rule ----------------------------------------------------------


def another_node_waits_for_a_mapping_or_is_told_why(a, b):
    put(a + "/k", b"old")
    early = opened(b + "/k")
    fd, pages = mapped(a + "/k")
    pages[:] = b"own"
    equal(claims(b + "/k"), [("mapping", name_of(a))])
    fails(errno.ETXTBSY, lock, early, "flock", "shared", False)
    assert f"{name_of(a)} has mapped the file".encode() in get(b + "/.error")
    writer = subprocess.Popen(["printf", "N"], stdout=early)
    until(lambda: waits(writer.pid))
    close(fd, pages)
    equal((writer.wait(), get(a + "/k")), (0, b"Nwn"))


def short_programs_take_turns(a, b):
    def count(path, kind):
        for _ in range(10):
            fd = opened(path)
            lock(fd, kind, "exclusive")
            with mmap.mmap(fd, 0) as pages:
                pages[0] += 1
            os.close(fd)

    for kind in KINDS:
        put(a + "/k", bytes(8))
        for wait in [start(count, mount + "/k", kind) for mount in (a, b)]:
            wait()
        equal(counter(a + "/k"), 20)


def an_open_that_has_waited_finds_the_new_file(a, b):
    put(a + "/k", b"old")
    fd, pages = mapped(a + "/k")
    child = subprocess.Popen(["sh", "-c", 'echo $$; exec cat <>"$1"', "sh", b + "/k"],
                             stdout=subprocess.PIPE)
    pid = int(child.stdout.readline())
    until(lambda: waits(pid))
    put(a + "/next", b"new")
    os.rename(a + "/next", a + "/k")
    close(fd, pages)
    equal(child.communicate()[0], b"new")


def a_standby_waits_for_the_lock_and_gets_all_stores(a, b):
    def standby(kind):
        close(fd, pages)  # Those of the primary.
        own = opened(b + "/k")
        assert is_busy(own, kind, "exclusive")
        lock(own, kind, "exclusive")
        equal(os.pread(own, 3, 0), b"new")

    for kind in ("flock", "ofd"):
        put(a + "/k", b"old")
        fd, pages = mapped(a + "/k")
        lock(fd, kind, "exclusive")
        wait = start(standby, kind)
        until(lambda: b'"waiting": true' in get(a + "/.locks"))
        for value in (b"one", b"new"):  # The waiter must not get in between.
            pages[:] = value
            lock(fd, kind, "unlock")
            lock(fd, kind, "exclusive", wait=False)
        close(fd, pages)
        wait()


def the_claim_ends_with_the_last_writable_descriptor(a, b):
    put(a + "/last", b"old")
    reader, writer = os.open(a + "/last", os.O_RDONLY), opened(a + "/last")
    close(*mapped(a + "/last"))
    put(a + "/barrier", b"")
    assert claims(b + "/last")
    os.close(writer)
    until(lambda: not claims(b + "/last"))
    equal(os.getxattr(reader, "user.huffleraft.fence"), b"0")


def an_exclusive_lock_claims_pages_that_a_reader_has_brought(a, b):
    put(a + "/k", b"old")
    fd = opened(a + "/k")
    pages = mmap.mmap(fd, 0)
    equal(mmap.mmap(os.open(a + "/k", os.O_RDONLY), 0, prot=mmap.PROT_READ)[:], pages[:])
    lock(fd, "flock", "exclusive")
    assert claims(b + "/k")


def an_exclusive_lock_claims_a_page_that_the_daemon_has_filled(a, b):
    put(a + "/byte", b"x")  # The daemon sets the kernel's size by storing the last byte.
    fd = opened(a + "/byte")
    with mmap.mmap(fd, 0) as pages:
        lock(fd, "flock", "exclusive")
        pages[0] = 1
        assert claims(b + "/byte")


def a_write_back_claims_a_mapping_that_became_writable(a, b):
    libc = ctypes.CDLL(None)
    libc.mmap.restype = ctypes.c_void_p
    put(a + "/k", b"old")
    fd = opened(a + "/k")
    address = ctypes.c_void_p(libc.mmap(None, PAGE, mmap.PROT_READ, mmap.MAP_SHARED, fd, ctypes.c_long()))
    equal(ctypes.string_at(address, 3), b"old")
    equal(libc.mprotect(address, PAGE, mmap.PROT_READ | mmap.PROT_WRITE), 0)
    ctypes.memmove(address, b"new", 3)
    os.fsync(fd)
    assert claims(b + "/k")
    equal(get(b + "/k"), b"new")


def stored_unclaimed(path):
    """Returns a descriptor and a mapping with an unwritten "N" at its start."""
    fd = opened(path)
    pages = mmap.mmap(fd, 0)
    with open(path, "rb") as file, mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ) as reader:
        reader[0]  # The store below then causes no request.
    pages[:1] = b"N"
    equal(claims(path), [])
    return fd, pages


def msync_fails(pages):
    try:
        pages.flush()
    except OSError as error:  # EIO if the inotify helper has caused the write-back.
        assert error.errno in (errno.ESTALE, errno.EIO), error
    else:
        raise AssertionError("the lost store was not reported")


def a_store_without_a_claim_erases_no_remote_write(a, b):
    def store(name):
        _, pages = stored_unclaimed(a + name)
        os.pwrite(opened(b + name), b"X", 2)
        msync_fails(pages)
        equal(get(b + name), b"olX")
        os._exit(0)

    for i in range(60):  # The write-back races with the arrival of the write.
        put(f"{a}/raced{i}", b"old")
        start(store, f"/raced{i}")()


def a_store_without_a_claim_is_kept_beside_a_local_writer(a, b):
    def write():
        while not enough.is_set():
            os.pwrite(fd, b"x", PAGE)
            has_written.set()

    for name in "01234":
        put(f"{a}/{name}", bytes(2 * PAGE))
        fd, pages = stored_unclaimed(f"{a}/{name}")
        enough, has_written = threading.Event(), threading.Event()
        writer = threading.Thread(target=write, daemon=True)
        writer.start()
        has_written.wait()
        pages.close()  # Unlike msync, this does not wait for the writer's call.
        enough.set()
        writer.join()
        os.fsync(fd)
        equal(get(f"{b}/{name}")[:1], b"N")


def a_store_without_a_claim_follows_local_and_earlier_writes(a, b):
    put(a + "/k", b"old")
    fd = opened(a + "/k")
    os.pwrite(opened(b + "/k"), b"X", 2)
    lock(fd, "flock", "shared")
    pages = mmap.mmap(fd, 0)
    reader = mmap.mmap(os.open(a + "/k", os.O_RDONLY), 0, prot=mmap.PROT_READ)
    os.pwrite(fd, b"Y", 1)
    reader[0]
    pages[:1] = b"N"
    equal(claims(b + "/k"), [])
    pages.flush()
    equal(get(b + "/k"), b"NYX")


def a_store_into_an_old_page_erases_no_remote_write_despite_a_claim(a, b):
    def store():
        fd = opened(a + "/old")
        pages = mmap.mmap(fd, 0)
        reader = mmap.mmap(os.open(a + "/old", os.O_RDONLY), 0, prot=mmap.PROT_READ)
        for mapping in (pages, reader):
            mapping.madvise(mmap.MADV_RANDOM)
        reader[0]
        os.pwrite(opened(b + "/old"), b"X", 2)
        pages[-1]  # This takes the claim, usually before the first page is refreshed.
        pages[:1] = b"N"
        with contextlib.suppress(OSError):
            pages.flush()
        os._exit(0)

    put(a + "/old", b"old" + bytes(64 * PAGE))
    start(store)()
    assert get(b + "/old")[:3] in (b"olX", b"NlX")


def only_its_own_node_takes_a_name_from_a_mapped_file(a, b):
    os.mkdir(a + "/dir")
    for name in ("/dir/k", "/dir/other"):
        put(a + name, b"old")
    fd, pages = mapped(a + "/dir/k")
    for call in ((os.unlink, b + "/dir/k"),
                 (os.rename, b + "/dir/k", b + "/dir/new"),
                 (os.rename, b + "/dir/other", b + "/dir/k")):
        fails(errno.ETXTBSY, *call)
        assert f"{name_of(a)} has mapped the file".encode() in get(b + "/.error")
    with tempfile.TemporaryDirectory() as source:
        put(source + "/k", b"new")
        advice = huffctl(75, "import", source, b + "/dir")
        assert "mapped for writing" in advice and "--force" not in advice, advice
    os.unlink(b + "/dir/other")
    os.rename(a + "/dir/k", a + "/dir/new")
    put(a + "/.txn", b'{"delete": ["dir/new"]}')
    os.rmdir(a + "/dir")
    close(fd, pages)


def a_recovery_that_could_not_remove_a_mapped_file_cannot_open_it(a, b):
    put(a + "/region", b"old")
    user = mapped(a + "/region")
    fails(errno.ETXTBSY, os.unlink, b + "/region")
    close(*user)
    until(lambda: not claims(b + "/region"))
    start(opened, b + "/region")()  # Other programs can.
    equal(get(b + "/region"), b"old")
    fails(errno.ETXTBSY, opened, b + "/region")
    assert b"start the program again" in get(b + "/.error")
    opened(b + "/region")


def run_cat(path):
    return subprocess.Popen(["cat"], executable=path, stdin=subprocess.PIPE)


def a_program_that_starts_amid_a_copy_does_not_stop_it(a, b):
    def start_between_two_writes():
        programs.append(run_cat(a + "/copied"))
        try:
            return os.write(copy, b"more")
        except OSError as error:  # A slow machine has let the claim come first.
            equal(error.errno, errno.ETXTBSY)
            programs.pop().communicate()
            return False

    programs = []
    for name in ("/copied", "/later"):
        shutil.copy(shutil.which("cat"), b + name)
    copy = os.open(b + "/copied", os.O_WRONLY | os.O_APPEND)
    until(start_between_two_writes)
    programs.append(run_cat(a + "/later"))
    until(lambda: claims(b + "/later"))  # The first program has had its turn.
    os.write(copy, b"end")
    os.close(copy)
    programs.append(run_cat(a + "/copied"))
    until(lambda: claims(b + "/copied"))
    for program in programs:
        program.communicate()


def running_programs_give_way_in_the_list_of_locks(a, b):
    shutil.copy(shutil.which("cat"), a + "/listed")
    with run_cat(a + "/listed"):
        until(lambda: [entry["path"] for entry in json.loads(get(b + "/.locks"))["locks"]] == ["/listed"])
        fds = [opened(f"{a}/locked{i}") for i in range(20)]
        for i in range(1000):
            lock(fds[i % 20], "ofd", "shared", start=2 * i, length=1)
        listed = json.loads(get(b + "/.locks"))
        equal(({entry["kind"] for entry in listed["locks"]}, listed["truncated"]), ({"fcntl"}, False))
        lock(fds[0], "ofd", "shared", start=9999, length=1)
        equal(json.loads(get(b + "/.locks"))["truncated"], True)


def a_running_program_is_replaced_but_not_overwritten(a, b):
    def run():
        program = subprocess.Popen(["cat"], executable=a + "/cat",
                                   stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        until(lambda: claims(b + "/cat") == [("program", name_of(a))])
        return program

    cat = shutil.which("cat")
    for replace in (lambda: subprocess.run(["cp", "-f", cat, b + "/cat"], check=True),
                    lambda: huffctl(0, "put", b + "/cat", "new"),
                    lambda: huffctl(0, "put", a + "/cat", "new")):
        shutil.copy(cat, b + "/cat")
        program, ino = run(), os.stat(b + "/cat").st_ino
        fails(errno.ETXTBSY, put, b + "/cat", b"new")
        assert f"{name_of(a)} runs the file".encode() in get(b + "/.error")
        subprocess.run(["flock", "-n", "-s", b + "/cat", "true"], check=True)
        replace()
        assert os.stat(b + "/cat").st_ino != ino
        equal(program.communicate(b"alive")[0], b"alive")
    shutil.copy(cat, b + "/cat")
    run().communicate()
    put(b + "/cat", b"after its end")


def users(a, b):
    os.mkdir(a + "/own")
    os.chown(a + "/own", NOBODY, NOBODY)
    huffctl(0, "put", a + "/own/k", "old", user=NOBODY)
    reader = os.open(a + "/own/k", os.O_RDONLY)
    lock(reader, "flock", "shared")
    huffctl(0, "put", b + "/own/k", "new", user=NOBODY)
    equal(os.pread(reader, 9, 0), b"new")  # The locked file is still the key.
    os.close(reader)

    fd, pages = mapped(a + "/own/k")
    for mount in (a, b):
        assert "mapped for writing" in huffctl(75, "put", mount + "/own/k", "no", user=NOBODY)
    close(fd, pages)
    huffctl(0, "put", b + "/own/k", "yes", user=NOBODY)

    put(a + "/other", b"")
    other = opened(a + "/other")
    for i in range(1001):  # More than .locks lists.
        lock(other, "ofd", "shared", start=2 * i, length=1)
    huffctl(0, "put", b + "/own/free", "old", user=NOBODY)
    reader = os.open(a + "/own/free", os.O_RDONLY)
    huffctl(0, "put", b + "/own/free", "new", user=NOBODY)
    equal(os.pread(reader, 9, 0), b"old")  # Other files' locks cause no overwrite.
    os.close(other)

    shutil.copy(shutil.which("cat"), a + "/own/cat")
    os.chown(a + "/own/cat", NOBODY, NOBODY)
    with subprocess.Popen([a + "/own/cat"], stdin=subprocess.PIPE):
        until(lambda: b'"program"' in get(b + "/.locks"))
        huffctl(0, "put", b + "/own/cat", "by root")
    equal((os.stat(b + "/own/cat").st_uid, get(b + "/own/cat")), (NOBODY, b"by root"))


# ---- Mappings that need no claim ---------------------------------------


def watched(path):
    """Returns a writable descriptor and a read-only mapping, as SQLite has them."""
    fd = opened(path)
    pages = mmap.mmap(fd, 0, prot=mmap.PROT_READ)
    pages[0]
    return fd, pages


def a_reading_mapping_follows_changes(a, b):
    put(a + "/k", b"old")
    fd, pages = watched(a + "/k")
    for value in (b"one", b"two"):
        put(b + "/k", value)
        until(lambda: pages[:] == value, 20)
    put(a + "/.txn", b'{"put": [{"path": "k", "value": "new"}]}')
    lock(fd, "flock", "shared")
    equal(pages[:], b"new")


def a_later_mapping_of_the_same_descriptor_is_claimed(a, b):
    for name in ("/beside", "/instead"):
        put(a + name, b"old")
        fd, pages = watched(a + name)
        equal(claims(b + name), [])
        if name == "/instead":
            pages.close()
        mmap.mmap(fd, 0)[0]
        assert claims(b + name)


def a_lock_brings_the_new_size(a, b):
    put(a + "/k", bytes(2 * PAGE))
    fd, pages = watched(b + "/k")
    os.ftruncate(fd, 1)
    pages[0]
    os.pwrite(opened(a + "/k"), b"x", PAGE)
    lock(fd, "flock", "shared")
    equal(pages[PAGE], ord("x"))  # With the old size, this raises SIGBUS.


def a_lock_brings_the_new_size_before_any_page_is_cached(a, b):
    put(a + "/uncached", bytes(2 * PAGE))
    fd = opened(b + "/uncached")
    pages = mmap.mmap(fd, 0, prot=mmap.PROT_READ)
    os.ftruncate(fd, 2)
    lock(fd, "flock", "shared")
    os.pwrite(opened(a + "/uncached"), b"xy", PAGE)
    lock(fd, "flock", "exclusive")
    equal(pages[PAGE], ord("x"))


def a_lock_refreshes_a_file_that_two_nodes_have_created(a, b):
    fd = os.open(a + "/twice", os.O_RDWR | os.O_CREAT | os.O_APPEND)
    put(b + "/twice", b"old")  # The first create is deferred, so its inode becomes an alias.
    os.write(fd, b"er")
    pages = mmap.mmap(fd, 3, prot=mmap.PROT_READ)
    for value in (b"one", b"two"):
        pages[0]
        os.pwrite(opened(b + "/twice"), value, 0)
        lock(fd, "flock", "shared")
        equal(pages[:], value)


def programs_that_create_the_file_at_once_see_each_other(a, b):
    # A plain O_RDWR creates at once, so that a database's file never becomes an alias.
    fds = [opened(mount + "/plain") for mount in (a, b)]
    inodes = [os.fstat(fd).st_ino for fd in fds]
    for fd in fds:
        os.ftruncate(fd, 8)
    equal(inodes, [os.stat(a + "/plain").st_ino] * 2)

    fds = [os.open(mount + "/created", os.O_RDWR | os.O_CREAT | os.O_TRUNC) for mount in (a, b)]
    for fd in fds:
        os.ftruncate(fd, 8)
    fds += [opened(mount + "/created") for mount in (a, b)]
    users = [(fd, mmap.mmap(fd, 8, prot=mmap.PROT_READ)) for fd in fds]
    # O_TRUNC defers the creates, so the second descriptor is an alias. Each pair has a turn
    # without the others' writes, which would refresh the reader's page too.
    for value, ((reader, pages), (writer, _)) in enumerate(itertools.permutations(users, 2), 1):
        lock(reader, "flock", "shared")
        equal(pages[0], value - 1)
        lock(reader, "flock", "unlock")
        os.pwrite(writer, bytes([value]), 0)
        lock(reader, "flock", "shared")
        equal(pages[0], value)
        lock(reader, "flock", "unlock")


def a_copy_ignores_the_stat_of_another_program(a, b):
    for _ in range(10):
        put(b + "/k", b"old")
        source, target = os.open(a + "/k", os.O_RDONLY), opened(a + "/copy")
        start(os.stat, a + "/k")()
        put(b + "/k", b"a newer value")
        while os.copy_file_range(source, target, PAGE):
            pass
        equal(os.pread(target, PAGE, 0), b"a newer value")


# ---- What a mapper keeps -----------------------------------------------


def locks_keep_the_pages(a, b):
    def work():
        for _ in range(20):
            add_one(fd, pages, "posix")
            pages[:]

    put(a + "/kept", bytes(64 * PAGE))
    fd, pages = mapped(a + "/kept")
    pages[:]
    equal(page_reads(a, work), 0)


def sqlite_rereads_no_page(a, b):
    def query():
        for _ in range(20):
            equal(db.execute("select sum(length(x)) from t").fetchone()[0], 300000)

    for mode in ("delete", "wal"):
        db = sqlite3.connect(f"{a}/{mode}.db", isolation_level=None)
        db.executescript(f"""pragma journal_mode={mode}; pragma mmap_size=10000000;
            create table t(x); with recursive n(i) as (select 1 union all
            select i + 1 from n where i < 300) insert into t select randomblob(1000) from n;
            pragma wal_checkpoint(truncate)""")
        query()
        assert f"{a}/{mode}.db\n" in get("/proc/self/maps").decode()
        equal(page_reads(a, query), 0)
        db.close()


# ---- Reloads and crashes -----------------------------------------------


def a_claim_outlasts_a_reload(a, b):
    put(a + "/k", b"old")
    fd, pages = mapped(a + "/k")
    pages[:] = b"new"
    reload(a)
    assert claims(b + "/k")
    close(fd, pages)
    equal(get(b + "/k"), b"new")
    until(lambda: not claims(b + "/k"))


def a_store_without_a_claim_outlasts_a_local_write_and_a_reload(a, b):
    put(a + "/k", bytes(2 * PAGE))
    # A new process would write the page back when it closes its copy of the descriptor.
    with subprocess.Popen(["sh", "-c", 'read -r _ && exec "$@"', "sh", os.environ["HUFFCTL"],
                           "reload", "--mount", a], stdin=subprocess.PIPE) as reloader:
        fd, pages = stored_unclaimed(a + "/k")
        os.pwrite(fd, b"x", PAGE)
        reloader.communicate(b"\n")
    equal(reloader.returncode, 0)
    pages.flush()
    equal(get(b + "/k")[::PAGE], b"Nx")


def counting_goes_on_through_reloads(a, b):
    def count(path):
        fd, pages = mapped(path)
        n = 0
        while not os.path.exists(DATA + ".enough"):
            add_one(fd, pages, "flock")
            pages.flush()
            n += 1
        with open(path + ".counts", "a") as file:
            print(n, file=file)

    put(a + "/busy", bytes(8))
    counters = [start(count, a + "/busy") for _ in range(3)]
    try:
        for _ in range(3):
            before = counter(b + "/busy")
            until(lambda: counter(b + "/busy") > before + 10, 20)
            reload(a)
    finally:
        put(DATA + ".enough", b"")
    for wait in counters:
        wait()
    equal(counter(b + "/busy"), sum(map(int, get(b + "/busy.counts").split())))


def begin_write_back(a, b, data):
    """Starts to write back `data`. Returns when a part has arrived."""
    def publish():
        _, pages = mapped(a + "/large")
        pages[:] = data
        try:
            pages.flush()
        except OSError as error:
            put(DATA + ".failed", errno.errorcode[error.errno].encode())

    put(a + "/large", bytes(len(data)))
    reader = os.open(b + "/large", os.O_RDONLY)
    wait = start(publish)
    until(lambda: os.pread(reader, 16, 0) == data[:16])
    return wait


def a_reload_amid_a_write_back_loses_nothing(a, b):
    data = os.urandom(LARGE)
    wait = begin_write_back(a, b, data)
    reload(a)
    wait()
    assert not os.path.exists(DATA + ".failed"), get(DATA + ".failed")
    assert get(b + "/large") == data


def crash(a, b):
    data = os.urandom(LARGE)
    wait = begin_write_back(a, b, data)
    killed = daemon()
    os.kill(killed, signal.SIGKILL)
    until(lambda: not os.path.exists(f"/proc/{killed}"))
    wait()
    assert os.path.exists(DATA + ".failed") or get(b + "/large") == data


def joiners(a, b, ending=signal.SIGKILL):
    """LMDB trusts the mapped file if it had to share its lock. Waits for A's restart."""
    def wait_behind(name, type_):
        put(a + name, b"old")
        other = opened(b + name)
        user = mapped(a + name)
        lock(user[0], "ofd", type_)
        user[1][:] = b"new"
        assert is_busy(other, "ofd", "exclusive")
        n = get(b + "/.locks").count(b'"waiting": true')
        call = pool.submit(lock, other, "ofd", "shared")
        until(lambda: get(b + "/.locks").count(b'"waiting": true') > n)
        return user, call

    with ThreadPoolExecutor() as pool:
        user, call = wait_behind("/closed", "shared")
        close(*user)
        call.result()
        equal(get(b + "/closed"), b"new")
        joiner, standby = wait_behind("/joined", "shared"), wait_behind("/standby", "exclusive")
        early = wait_behind("/early", "exclusive")  # Both have started at the same moment.
        lock(early[0][0], "ofd", "shared")
        time.sleep(1.5)  # The waiter's node looks at the locks twice a second.
        os.kill(daemon(), ending)
        fails(errno.ETXTBSY, joiner[1].result)
        fails(errno.ETXTBSY, early[1].result)
        assert b"may have lost stores" in get(b + "/.error")
        lock(opened(b + "/joined"), "ofd", "exclusive", wait=False)
        standby[1].result()


def busy(a, b):
    """A's node stops beside a program that keeps storing, and one without a claim."""
    def count():
        stored = memoryview(mapped(a + "/counted")[1]).cast("Q")
        for n in itertools.count(1):
            stored[0] = n
            done[0] = n

    done = memoryview(mmap.mmap(-1, 8)).cast("Q")
    for name in ("/counted", "/unclaimed"):
        put(a + name, bytes(8))
    wait = start(count)
    until(lambda: done[0])
    _, pages = stored_unclaimed(a + "/unclaimed")
    os.kill(daemon(), signal.SIGTERM)
    wait(signal.SIGBUS)
    until(lambda: get(b + "/unclaimed")[:1] == b"N")
    until(lambda: counter(b + "/counted") >= done[0])
    start(spin, pages)(signal.SIGBUS)


def stopped(a, b):
    joiners(a, b, signal.SIGTERM)


# ---- Timeouts and faults -----------------------------------------------


def refused(a, b):
    def says_why(function, *args):
        fails(errno.ETXTBSY, function, *args)
        assert why.encode() in get(b + "/.error"), get(b + "/.error")

    why = name_of(a) + " has mapped the file for writing"
    put(a + "/k", b"old")
    put(a + "/source", b"new")
    early = [opened(b + "/k") for _ in range(6)]
    early_pages = mmap.mmap(early[0], 0)
    fd, pages = mapped(a + "/k")
    pages[:] = b"own"
    pages.flush()
    revision = os.getxattr(b + "/k", "user.huffleraft.rev").decode()
    # All wait for the request timeout, so they run side by side.
    refused = [start(says_why, *call) for call in (
        (opened, b + "/k"),
        (put, b + "/k", b"new"),
        (os.pwrite, early[1], b"new", 0),
        (os.ftruncate, early[1], 1),
        (os.truncate, b + "/k", 1),
        (os.posix_fallocate, early[1], 0, PAGE),
        (os.copy_file_range, os.open(b + "/source", os.O_RDONLY), early[2], 3),
        (os.setxattr, b + "/k", "user.huffleraft.if_rev." + revision, b"new"),
        (put, b + "/.txn", b'{"delete": ["k"]}'),
        (lock, early[3], "flock", "shared", False),
        (lock, early[4], "flock", "shared"),
        (lock, early[5], "posix", "shared"),
    )]
    start(early_pages.__setitem__, 0, 1)(signal.SIGBUS)
    for wait in refused:
        wait()
    # put takes its reason from .error, which another failed call would overwrite.
    for mount in (a, b):
        assert why in huffctl(75, "put", mount + "/k", "new")
    equal(getlk(early[0], "exclusive")[0], fcntl.F_UNLCK)
    pages[0] = ord("O")
    os.chmod(b + "/k", 0o600)
    pages.flush()
    equal(get(b + "/k"), b"Own")
    close(fd, pages)
    os.pwrite(early[1], b"new", 0)
    equal(get(a + "/k"), b"new")


def pause(a, b, meanwhile):
    """Pauses A's node until its session has expired, and calls the function."""
    put(a + "/session", b"")
    os.setxattr(a + "/session", "user.huffleraft.ephemeral", b"1")
    os.kill(daemon(), signal.SIGSTOP)
    try:
        until(lambda: not os.path.exists(b + "/session"))
        return meanwhile()
    finally:
        os.kill(daemon(), signal.SIGCONT)


def spin(pages):
    while True:
        pages[0]
        time.sleep(0.01)


def alone(a, b):
    """The kernel queues a write-back and two writes while the session expires."""
    def meanwhile():
        equal(claims(b + "/alone"), [])
        return [pool.submit(os.fsync, fd), pool.submit(os.pwrite, log, b"new", 0)]

    for name in ("/alone", "/idle", "/log"):
        put(a + name, b"old")
    log = opened(a + "/log")
    fd, pages = mapped(a + "/alone")
    idle = mapped(a + "/idle")
    pages[:] = b"new"
    with ThreadPoolExecutor() as pool:
        for call in pause(a, b, meanwhile):
            assert call.exception().errno in (errno.ESTALE, errno.EIO), call.exception()
    start(spin, idle[1])(signal.SIGBUS)
    fails(errno.EIO, os.mkdir, a + "/by-mapper")
    equal(subprocess.run(["mkdir", a + "/by-child"], stderr=subprocess.DEVNULL, check=False).returncode, 1)
    equal([get(b + name) for name in ("/alone", "/log")], [b"old", b"old"])
    equal(claims(b + "/idle"), [])
    reload(a)
    fails(errno.ESTALE, os.pwrite, log, b"new", 0)
    close(fd, pages)
    close(*idle)
    os.pwrite(log, b"new", 0)
    equal(mapped(a + "/alone")[1][:], b"old")


def overtaken(a, b):
    def meanwhile():
        put(b + "/changed", b"far")
        return mapped(b + "/taken")

    put(a + "/changed", b"old")
    put(a + "/taken", b"old")
    changed, taken = mapped(a + "/changed"), mapped(a + "/taken")
    changed[1][:] = b"own"
    other = pause(a, b, meanwhile)
    msync_fails(changed[1])
    for _, pages in (changed, taken):
        start(spin, pages)(signal.SIGBUS)
    assert b"end the programs" in get(a + "/.error")
    equal(get(a + "/changed"), b"far")
    put(b + "/changed", b"new")
    for user in (changed, taken, other):
        close(*user)
    until(lambda: not claims(a + "/taken"))
    equal((mapped(a + "/changed")[1][:], mapped(a + "/taken")[1][:]), (b"new", b"old"))


def snapshot(a, b):
    """A's node misses more than the Raft log retains."""
    def meanwhile():
        os.pwrite(opened(b + "/theirs"), b"X", 1)
        for _ in range(160):
            put(b + "/filler", os.urandom(1024 * 1024))

    users = []
    for name in ("/ours", "/theirs"):
        put(a + name, bytes(2 * PAGE))
        users.append(stored_unclaimed(a + name))
        os.pwrite(users[-1][0], b"x", PAGE)
    pause(a, b, meanwhile)
    until(lambda: b"checkpoint-installed" in get(os.path.dirname(DATA) + "/n3.log"))
    until(lambda: b'"mapping"' in get(b + "/.locks"))
    users[0][1].flush()
    msync_fails(users[1][1])
    equal((get(b + "/ours")[:2], get(b + "/theirs")[:2]), (b"N\0", b"\0X"))


def outage(a, b):
    """Needs without-quorum read-only, and the other nodes' data beside DATA."""
    others = [int(get(f"{os.path.dirname(DATA)}/d{n}/LOCK")) for n in (1, 2)]
    put(a + "/unread", b"old")
    shutil.copy(shutil.which("true"), a + "/true")
    pages = mmap.mmap(opened(a + "/unread"), 0)
    for pid in others:
        os.kill(pid, signal.SIGSTOP)
    try:
        equal(pages[:], b"old")
        subprocess.run([a + "/true"], check=True)
        pages[:] = b"new"
    finally:
        for pid in others:
            os.kill(pid, signal.SIGCONT)
    until(lambda: b'"mapping"' in get(b + "/.locks"))
    pages.flush()
    equal(get(b + "/unread"), b"new")


if __name__ == "__main__":
    case, A, B, DATA = sys.argv[1:]
    globals()[case](A, B)
