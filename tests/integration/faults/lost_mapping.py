"""The cells of faults/lost_mapping.sh. In each, a program on node 3 maps a file."""

import errno
import mmap
import os
import signal
import subprocess
import sys
import threading

sys.path.insert(0, sys.path[0] + "/../lib")
import cells
from cells import await_file
from errnos import fails
from locks import is_busy, lock, opened, until, waits
from mappers import NOBODY, equal, get, mapped, put, start

CASES = {}


def under(*faults):
    """Makes the function a cell for each of the faults."""
    def register(function):
        for fault in faults:
            CASES[f"{fault}.{function.__name__}"] = function
    return register


def store(cell):
    """Maps a file that holds "old", and stores "new" without writing it back."""
    put(cell.path(3, "mapped"), b"old")
    fd, pages = mapped(cell.path(3, "mapped"))
    pages[:] = b"new"
    return fd, pages


def lose(cell, pages):
    """Waits until the fault has ended the mapping's session, or failed its write-back."""
    cell.await_fault()
    if cell.name.startswith("outage."):
        pages[:] = b"new"  # The reload may have written the page back.
        assert is_refused(pages.flush), "a write-back has succeeded without a quorum"
    cell.await_repair()


def is_refused(function, *args):
    try:
        function(*args)
    except OSError as error:
        assert error.errno in (errno.ESTALE, errno.EIO, errno.EROFS, errno.ETIMEDOUT), error
        return True
    return False


def await_sigbus(pages):
    """The node drops the pages in the background."""
    start(until, lambda: pages[0] is None, 20)(signal.SIGBUS)


def begin_call(function, *args):
    """Returns when the call waits for the daemon, with a function that says if it failed."""
    results = []
    thread = threading.Thread(target=lambda: results.append(is_refused(function, *args)))
    thread.start()
    stat = f"/proc/self/task/{thread.native_id}/stat"
    # A write-back is awaited outside FUSE's code, in the state D.
    until(lambda: waits(thread.native_id) or b") D " in get(stat))
    return lambda: thread.join() or results[0]


def prepare_changes(directory):
    """Returns {name: a change of the directory}. No change depends on another."""
    def at(name):
        return os.path.join(directory, name)

    for name in ("log", "value", "spare", "moved"):
        put(at(name), b"old")
    os.mkdir(at("empty"))
    log = os.open(at("log"), os.O_WRONLY | os.O_APPEND)
    return {
        "write": lambda: os.write(log, b"new"),
        "ftruncate": lambda: os.ftruncate(log, 1),
        "fallocate": lambda: os.posix_fallocate(log, 0, 100),
        "replace": lambda: put(at("value"), b"new"),
        "truncate": lambda: os.truncate(at("value"), 1),
        "chmod": lambda: os.chmod(at("value"), 0o600),
        "setxattr": lambda: os.setxattr(at("value"), "user.new", b"1"),
        "create": lambda: put(at("created"), b"new"),
        "mkdir": lambda: os.mkdir(at("directory")),
        "mkfifo": lambda: os.mkfifo(at("fifo")),
        "symlink": lambda: os.symlink("value", at("symlink")),
        "link": lambda: os.link(at("value"), at("link")),
        "rename": lambda: os.rename(at("moved"), at("renamed")),
        "unlink": lambda: os.unlink(at("spare")),
        "rmdir": lambda: os.rmdir(at("empty")),
    }


def refuses_all(changes):
    equal([name for name, change in changes.items() if not is_refused(change)], [])


def describe(directory):
    """Returns what any change in prepare_changes() would alter."""
    return {entry.name: entry.stat(follow_symlinks=False).st_ctime_ns
            for entry in os.scandir(directory) if entry.name != "mapped"}


def keeps_mapping(cell, pages):
    """Expects an earlier store to be there, and further stores and changes to work."""
    equal(pages[:], b"new")
    pages[0] = ord("N")
    pages.flush()
    put(cell.path(3, "log"), b"alive")
    equal((get(cell.path(1, "mapped")), get(cell.path(1, "log"))), (b"New", b"alive"))


# ---- The power cut -----------------------------------------------------


@under("pause", "outage", "stop", "kept_mount")
def a_lost_mapping_raises_sigbus(cell):
    """The mapper holds no lock, and nobody else uses the file."""
    _, pages = store(cell)
    lose(cell, pages)
    await_sigbus(pages)


@under("pause", "outage")
def the_mapper_changes_no_other_file(cell):
    changes = prepare_changes(cell.path(3))
    before = describe(cell.path(1))
    _, pages = store(cell)
    lose(cell, pages)
    refuses_all(changes)
    equal(describe(cell.path(1)), before)


@under("pause", "outage")
def the_mappers_children_change_nothing(cell):
    def early_child():
        await_file(cell.local("lost"))
        refuses_all(changes)

    changes = prepare_changes(cell.path(3))
    _, pages = store(cell)
    wait = start(early_child)
    try:
        lose(cell, pages)
    finally:
        put(cell.local("lost"), b"")
    wait()
    start(refuses_all, changes)()


@under("pause")
def the_mappers_write_in_flight_fails(cell):
    put(cell.path(3, "log"), b"old")
    log = opened(cell.path(3, "log"))
    _, _pages = store(cell)
    cell.await_fault()
    has_failed = begin_call(os.pwrite, log, b"new", 0)
    cell.await_repair()
    assert has_failed(), "the write has succeeded"
    equal(get(cell.path(1, "log")), b"old")


def join_as_lmdb(path):
    """Returns "first" if no other process has the file locked, and otherwise "joined"."""
    fd = os.open(path, os.O_RDWR)
    role = "joined" if is_busy(fd, "posix", "exclusive") else "first"
    lock(fd, "posix", "shared")
    mmap.mmap(fd, 0)[0]
    return role


def newcomer(path):
    """Returns the result of join_as_lmdb() in a new process, or "error"."""
    roles = ["first", "joined", "error"]
    pid = os.fork()
    if pid == 0:
        role = "error"
        try:
            role = join_as_lmdb(path)
        finally:
            os._exit(roles.index(role))
    status = os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])
    return "error" if status == -signal.SIGBUS else roles[status]


@under("pause", "outage")
def a_later_program_is_the_first_or_fails(cell):
    def mapper():
        fd, pages = store(cell)
        lock(fd, "posix", "shared")
        lose(cell, pages)
        put(cell.local("lost"), b"")
        await_file(cell.local("tried"))

    def is_admitted():
        role = newcomer(cell.path(3, "mapped"))
        assert role != "joined", "a newcomer trusts the lost memory"
        return role == "first"

    wait = start(mapper)  # The newcomers must not inherit the mapping.
    try:
        await_file(cell.local("lost"))
        is_admitted()
    finally:
        put(cell.local("tried"), b"")
    wait()
    until(is_admitted)


@under("none")
def another_node_cannot_remove_or_replace_a_mapped_file(cell):
    cell.outlast_fault()
    path, other = cell.path(2, "mapped"), cell.path(2, "other")
    put(other, b"other")
    fd, pages = store(cell)
    fails(errno.ETXTBSY, os.unlink, path)
    fails(errno.ETXTBSY, os.rename, path, cell.path(2, "moved"))
    fails(errno.ETXTBSY, os.rename, other, path)
    keeps_mapping(cell, pages)
    pages.close()
    os.close(fd)
    until(lambda: cell.name.encode() not in get(cell.mount(2) + "/.locks"))
    os.rename(other, path)


@under("stop")
def a_clean_stop_writes_back_first(cell):
    _, _pages = store(cell)
    cell.await_fault()
    equal(get(cell.path(1, "mapped")), b"new")


# ---- What it must not harm ---------------------------------------------


@under("reload")
def a_reload_harms_no_mapper(cell):
    _, pages = store(cell)
    cell.outlast_fault()
    keeps_mapping(cell, pages)


@under("short_outage")
def a_write_back_outlasts_a_short_outage(cell):
    fd, pages = store(cell)
    cell.await_fault()
    pages[:] = b"new"  # The page may have been written back meanwhile.
    has_failed = begin_call(os.fsync, fd)
    cell.await_repair()
    assert not has_failed(), "the write-back has failed"
    keeps_mapping(cell, pages)


@under("kept_mount")
def a_crash_spares_mappings_that_cannot_write(cell):
    put(cell.path(3, "mapped"), b"old")
    fd = opened(cell.path(3, "mapped"))
    shared = mmap.mmap(fd, 0, prot=mmap.PROT_READ)
    private = mmap.mmap(fd, 0, mmap.MAP_PRIVATE)
    cell.outlast_fault()
    for pages, value in ((shared, b"one"), (private, b"two")):
        os.pwrite(opened(cell.path(1, "mapped")), value, 0)
        until(lambda: pages[:] == value)


def spares_bystander(cell, uid):
    """A program of that user works beside a lost mapping of the user nobody."""
    def mapper():
        os.setuid(NOBODY)
        _, pages = store(cell)
        put(cell.local("stored"), b"")
        await_file(cell.local("flush"))
        pages[:] = b"new"
        assert is_refused(pages.flush) or cell.name.startswith("pause.")
        put(cell.local("flushed"), b"")
        await_file(cell.local("end"))

    os.chown(cell.path(1), NOBODY, NOBODY)
    wait = start(mapper)
    os.setuid(uid)
    try:
        await_file(cell.local("stored"))
        changes = prepare_changes(cell.path(3))
        cell.await_fault()
        put(cell.local("flush"), b"")
        if cell.name.startswith("outage."):
            await_file(cell.local("flushed"))
            cell.await_repair()
        else:
            has_failed = begin_call(changes["write"])
            cell.await_repair()
            assert not has_failed(), "the write in flight has failed"
        for change in changes.values():
            change()
        lock(opened(cell.path(3, "log")), "flock", "exclusive")
        assert get(cell.path(3, "mapped")) in (b"old", b"new")
    finally:
        put(cell.local("end"), b"")
    wait()


@under("pause", "outage")
def other_programs_of_the_mappers_account_get_no_error(cell):
    spares_bystander(cell, NOBODY)


@under("pause", "outage")
def programs_of_root_get_no_error(cell):
    spares_bystander(cell, 0)


@under("none")
def the_mappers_node_can_remove_its_directory(cell):
    cell.outlast_fault()
    _, pages = store(cell)
    subprocess.run(["rm", "-r", cell.path(3)], check=True)
    assert not os.path.exists(cell.path(1))
    pages.flush()


@under("traced")
def no_write_reads_its_callers_mappings_while_nothing_is_mapped(cell):
    def inspections():
        return get(cell.work + "/trace").count(b'maps"')

    changes = prepare_changes(cell.path(3))
    cell.await_fault()
    for change in changes.values():
        change()
    equal(inspections(), 0)
    store(cell)
    until(inspections)  # The search can find one.


# Only a pause needs a cluster of its own, so it comes last.
cells.main({name: CASES[name] for name in sorted(CASES, key=lambda n: (n.startswith("pause."), n))})
