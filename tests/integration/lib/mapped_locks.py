#!/usr/bin/env python3
"""The cases of posix/mapped_locks.sh. Usage: mapped_locks.py CASE A B DATA

A and B are the mounts of two nodes, and DATA is the data directory of A's node.
Every function with the parameters (a, b) is a case that needs no more than that.
"""

import errno
import mmap
import os
import re
import signal
import sqlite3
import struct
import subprocess
import sys
import threading
import time

from locks import is_busy, lock, opened, until

PAGE = mmap.PAGESIZE
LARGE = 16 * 1024 * 1024
KINDS = ("flock", "posix", "ofd")


def equal(found, expected):
    assert found == expected, f"found {found!r:.200}, expected {expected!r:.200}"


def put(path, data):
    with open(path, "wb") as file:
        file.write(data)


def get(path):
    with open(path, "rb") as file:
        return file.read()


def mapped(path):
    """Returns a descriptor and a mapping whose first page is cached."""
    fd = opened(path)
    pages = mmap.mmap(fd, 0)
    pages[0]
    return fd, pages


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


def signal_helper(number):
    """Returns whether there is a helper. That of -o cache is older."""
    found = subprocess.run(["pgrep", "-n", "-x", "-P", str(daemon()), "huffle-cache"],
                           stdout=subprocess.PIPE, check=False).stdout
    if found:
        os.kill(int(found), number)
    return bool(found)


def reload(mount):
    subprocess.run([os.environ["HUFFCTL"], "reload", "--mount", mount], check=True)


def fails(error, function, *args):
    try:
        function(*args)
    except OSError as e:
        equal(errno.errorcode[e.errno], errno.errorcode[error])
    else:
        raise AssertionError("the call succeeded")


def start(function, *args):
    """Runs the function in a new process, and returns a function that awaits it."""
    pid = os.fork()
    if pid == 0:
        try:
            function(*args)
        except BaseException:
            sys.excepthook(*sys.exc_info())
            os._exit(1)
        os._exit(0)
    return lambda: equal(os.waitpid(pid, 0)[1], 0)


def add_one(fd, pages, kind, offset=0):
    lock(fd, kind, "exclusive")
    struct.pack_into("Q", pages, offset, struct.unpack_from("Q", pages, offset)[0] + 1)
    lock(fd, kind, "unlock")


def counter(path):
    return struct.unpack_from("Q", get(path))[0]


# ---- Two nodes ---------------------------------------------------------


def two_nodes_count_in_turns(a, b):
    for kind in KINDS:
        put(f"{a}/{kind}", bytes(8))
        users = [mapped(f"{mount}/{kind}") for mount in (a, b)]
        for _ in range(50):
            for fd, pages in users:
                add_one(fd, pages, kind)
        equal(counter(f"{a}/{kind}"), 100)


def programs_that_create_the_file_at_once_count_together(a, b):
    fds = [opened(mount + "/created") for mount in (a, b)]
    for fd in fds:
        os.ftruncate(fd, 8)
    fds += [opened(mount + "/created") for mount in (a, b)]
    users = [(fd, mmap.mmap(fd, 8)) for fd in fds]
    for _ in range(10):
        for fd, pages in users:
            add_one(fd, pages, "flock")
    equal(counter(a + "/created"), 40)


def four_programs_count_at_once(a, b):
    def count(path, kind):
        fd, pages = mapped(path)
        for _ in range(50):
            add_one(fd, pages, kind)

    for kind in ("flock", "posix"):
        put(a + "/k", bytes(8))
        for wait in [start(count, mount + "/k", kind) for mount in (a, b, a, b)]:
            wait()
        equal(counter(a + "/k"), 200)


def an_unlock_writes_back_a_file_whose_name_is_gone(a, b):
    put(a + "/removed", b"old")
    fd, pages = mapped(a + "/removed")
    lock(fd, "flock", "exclusive")
    pages[:] = b"new"
    os.link(a + "/removed", a + "/other name")
    os.unlink(b + "/removed")
    lock(fd, "flock", "unlock")
    equal(get(b + "/other name"), b"new")


def an_unlock_works_but_reports_stores_that_are_lost(a, b):
    put(a + "/expires", b"old")
    fd, pages = mapped(a + "/expires")
    other = opened(b + "/expires")
    lock(fd, "flock", "exclusive")
    os.setxattr(a + "/expires", "user.huffleraft.ttl", b"1s")
    until(lambda: os.fstat(fd).st_nlink == 0)
    until(lambda: not os.path.exists(a + "/expires"))
    pages[:] = b"new"  # An expired file takes no writes.
    fails(errno.EIO, lock, fd, "flock", "unlock")
    assert b"are lost" in get(a + "/.error")
    lock(other, "flock", "exclusive", wait=False)


def a_downgrade_writes_back(a, b):
    for kind in KINDS:
        put(f"{a}/{kind}", b"old")
        fd, pages = mapped(f"{a}/{kind}")
        lock(fd, kind, "exclusive")
        pages[:] = b"new"
        lock(fd, kind, "shared")
        equal(get(f"{b}/{kind}"), b"new")


def closing_a_locked_descriptor_writes_back(a, b):
    put(a + "/k", bytes(8))
    _, pages = mapped(a + "/k")
    other, other_pages = mapped(b + "/k")
    for n in range(1, 20):
        fd = os.open(a + "/k", os.O_RDONLY)
        lock(fd, "flock", "exclusive")
        pages[0] = n
        os.close(fd)
        lock(other, "flock", "shared")
        equal(other_pages[0], n)
        lock(other, "flock", "unlock")


def a_lock_brings_the_new_size(a, b):
    put(a + "/k", bytes(2 * PAGE))
    fd, pages = mapped(b + "/k")
    os.ftruncate(fd, 1)
    pages[0]
    os.pwrite(opened(a + "/k"), b"x", PAGE)
    lock(fd, "flock", "shared")
    equal(pages[PAGE], ord("x"))  # With the old size, this raises SIGBUS.


def a_lock_shows_a_transaction_of_this_node(a, b):
    put(a + "/k", b"old")
    fd, pages = mapped(a + "/k")
    put(a + "/.txn", b'{"put": [{"path": "k", "value": "new"}]}')
    lock(fd, "flock", "shared")
    equal(pages[:], b"new")


def a_mapping_follows_changes_without_a_lock(a, b):
    put(a + "/k", b"old")
    _, pages = mapped(b + "/k")
    for value in (b"one", b"two"):
        put(a + "/k", value)
        until(lambda: pages[:] == value, 20)


# ---- What must not get worse -------------------------------------------


def no_store_to_the_last_page_is_lost(a, b):
    def store():
        for _ in range(300):
            add_one(fd, pages, "flock", PAGE)

    put(a + "/k", bytes(PAGE + 16))
    fd, pages = mapped(a + "/k")
    wait = start(store)
    stores = 0
    # The other node changes only the first page, and this process takes no lock.
    other = opened(b + "/k")
    while stores < 300 or struct.unpack_from("Q", pages, PAGE)[0] < 300:
        equal(struct.unpack_from("Q", pages, PAGE + 8)[0], stores)
        stores += 1
        struct.pack_into("Q", pages, PAGE + 8, stores)
        os.pwrite(other, b"x", 0)
    wait()
    pages.flush()
    equal(get(b + "/k")[PAGE:], struct.pack("QQ", 300, stores))


def a_locked_mapping_follows_a_change_only_after_the_unlock(a, b):
    """LMDB keeps its mutexes in such a file, and its readers store there too."""
    for kind in KINDS:
        put(f"{a}/{kind}", b"old")
        fd, pages = mapped(f"{a}/{kind}")
        lock(fd, kind, "shared")
        os.pwrite(opened(f"{b}/{kind}"), b"new", 0)
        time.sleep(0.5)  # Ten times MAPPINGS_DELAY_MS.
        equal(pages[:], b"old")
        lock(fd, kind, "unlock")
        until(lambda: pages[:] == b"new", 20)


def locks_on_one_node_keep_the_pages(a, b):
    def work():
        for _ in range(20):
            add_one(fd, pages, "posix")
            assert not is_busy(other, "flock", "shared")
            lock(other, "flock", "unlock")
            pages[:]

    put(a + "/kept", bytes(64 * PAGE))
    other = opened(b + "/kept")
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


def a_closed_lock_can_be_taken_at_once(a, b):
    put(a + "/k", bytes(64 * PAGE))
    other, pages = mapped(a + "/k")
    refusals = 0
    for n in range(20):
        fd = os.open(a + "/k", os.O_RDONLY)
        lock(fd, "flock", "exclusive")
        pages[:] = bytes([n]) * len(pages)
        os.close(fd)
        os.stat(a + "/.status")  # The kernel sends the RELEASE before this request.
        refusals += is_busy(other, "flock", "exclusive")
        lock(other, "flock", "unlock")
    # Another thread of the daemon may overtake the RELEASE now and then.
    assert refusals < 10, refusals


# ---- The helper --------------------------------------------------------


def holder(path):
    """Returns a locked descriptor and a dirty mapping, with the helper started."""
    put(path, bytes(8))
    fd, pages = mapped(path)
    add_one(fd, pages, "flock")
    lock(fd, "flock", "exclusive")
    pages[0] = 7
    return fd, pages


def a_killed_helper_is_replaced(a, b):
    fd, pages = holder(a + "/k")
    assert signal_helper(signal.SIGKILL)
    lock(fd, "flock", "unlock")
    equal(counter(b + "/k"), 7)


def other_locks_do_not_wait_for_a_write_back(a, b):
    put(a + "/plain", b"value")
    plain = opened(a + "/plain")
    fd, pages = holder(a + "/k")
    is_stopped = signal_helper(signal.SIGSTOP)
    unlock = threading.Thread(target=lock, args=(fd, "flock", "unlock"))
    unlock.start()
    for _ in range(20):
        lock(plain, "flock", "exclusive")
        lock(plain, "flock", "unlock")
    assert unlock.is_alive() or not is_stopped
    signal_helper(signal.SIGCONT)
    unlock.join()


def hung(a, b):
    fds, pages = zip(*(holder(f"{a}/hung{n}") for n in range(3)))
    assert signal_helper(signal.SIGSTOP)
    for wait in [start(fails, errno.ENOLCK, lock, fd, "flock", "unlock") for fd in fds]:
        wait()
    for n, fd in enumerate(fds):
        assert is_busy(opened(f"{b}/hung{n}"), "flock", "shared")
        lock(fd, "flock", "unlock")
        equal(counter(f"{b}/hung{n}"), 7)


def covered(a, b):
    put(a + "/stale", b"old")
    stale, stale_pages = mapped(a + "/stale")
    plain = opened(a + "/plain")
    fd, pages = holder(a + "/k")
    other = opened(b + "/k")
    root = os.open(a, os.O_PATH)
    subprocess.run(["mount", "-t", "tmpfs", "cover", a], check=True)
    try:
        put(b + "/stale", b"new")
        fails(errno.ENOLCK, lock, stale, "flock", "exclusive")
        assert not is_busy(opened(b + "/stale"), "flock", "shared")
        fails(errno.ENOLCK, lock, fd, "flock", "unlock")
        assert is_busy(other, "flock", "shared")
        assert b"uncover the mount point" in get(f"/proc/self/fd/{root}/.error")
        lock(plain, "flock", "exclusive")
        lock(plain, "flock", "unlock")
    finally:
        subprocess.run(["umount", a], check=True)
    lock(fd, "flock", "unlock")
    equal(counter(b + "/k"), 7)
    lock(stale, "flock", "shared")
    equal(stale_pages[:], b"new")


def stop(a, b):
    """Stops the node while an unlock waits for a helper that hangs."""
    fd, pages = holder(a + "/k")
    assert signal_helper(signal.SIGSTOP)
    threading.Timer(0.2, os.kill, (daemon(), signal.SIGTERM)).start()
    fails(errno.ENOLCK, lock, fd, "flock", "unlock")


# ---- Reloads and crashes -----------------------------------------------


def a_mapping_is_still_known_after_a_reload(a, b):
    fd, pages = holder(a + "/k")
    reload(a)
    lock(fd, "flock", "unlock")
    add_one(*mapped(b + "/k"), "flock")
    add_one(fd, pages, "flock")
    equal(counter(b + "/k"), 9)


def counting_goes_on_through_reloads(a, b):
    def count(path):
        fd, pages = mapped(path)
        n = 0
        while not os.path.exists(DATA + ".enough"):
            add_one(fd, pages, "flock")
            n += 1
        with open(path + ".counts", "a") as file:
            print(n, file=file)

    names = ["/busy0", "/busy1", "/busy2"]
    for name in names:
        put(a + name, bytes(8))
    waits = [start(count, mount + name) for name in names for mount in (a, a, b)]
    try:
        for _ in range(3):
            before = counter(b + names[0])
            until(lambda: counter(b + names[0]) > before + 10, 20)
            reload(a)
    finally:
        put(DATA + ".enough", b"")
    for wait in waits:
        wait()
    for name in names:
        equal(counter(b + name), sum(map(int, get(b + name + ".counts").split())))


def begin_write_back(a, b, data):
    """Starts to write back `data` and to unlock. Returns when a part has arrived."""
    def publish():
        fd, pages = mapped(a + "/large")
        lock(fd, "flock", "exclusive")
        pages[:] = data
        try:
            lock(fd, "flock", "unlock")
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


if __name__ == "__main__":
    case, A, B, DATA = sys.argv[1:]
    globals()[case](A, B)
