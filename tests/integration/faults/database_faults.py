"""The cells of faults/databases.sh, which are named FAULT.STORY.DATABASE.

In each story, a service has a database open on node 3 when the fault begins. At the end,
the database must open on node 1, and have every commit that any service has reported.
A service may fail instead of reporting a commit, unless the fault is harmless.
"""

import functools
import os
import sys
import time

sys.path.insert(0, sys.path[0] + "/../lib")
import cells
from databases import (HANG_SECONDS, BerkeleyDb, BerkeleyDbWorker, Lmdb, PlainTdb,
                       RegisteredBerkeleyDb, Service, SqliteWal, Tdb)
from mappers import get

# {name: (class, commits in each step)}. LMDB alternates between two meta pages, so the
# effect of an outdated lock file depends on the parity.
DATABASES = {
    "lmdb_odd": (Lmdb, 3),
    "lmdb_even": (Lmdb, 4),
    "tdb": (Tdb, 3),
    "tdb_plain": (PlainTdb, 3),
    "bdb": (BerkeleyDb, 3),
    "bdb_register": (RegisteredBerkeleyDb, 3),
    "sqlite_wal": (SqliteWal, 3),
}


class Site:
    """The database of one cell, and the services that use it."""

    def __init__(self, cell, database, commits):
        self.cell = cell
        self.database = database
        self.commits = commits
        self.busy = None

    def start(self, node):
        return Service(self.database, self.cell.path(node), self.cell.local("reported"))

    def restart_until(self, node, action):
        """Starts services, as Restart=always does, until the action succeeds with one."""
        deadline = time.monotonic() + HANG_SECONDS
        while time.monotonic() < deadline:
            service = self.start(node)
            if service.is_open and (result := action(service)):
                return service, result
            time.sleep(0.2)
        raise AssertionError(f"no service gets the database on node {node}")

    def take_over(self, node):
        return self.restart_until(node, self.work)[0]

    def work(self, service):
        return service.commit(self.commits)

    def make_busy(self, service):
        self.busy = service
        assert service.keep_committing(), "the service fails before the fault"

    def finish(self, service):
        """Lets a service use whatever it still remembers."""
        return self.work(service) and service.close()

    def paths(self):
        return [self.cell.path(3, name) for name in os.listdir(self.cell.path(3))]

    def back_up(self):
        """Reads the files on node 3. Each open can drop cached pages, and bring in old ones."""
        for path in self.paths():
            try:
                get(path)
            except FileNotFoundError:
                pass

    def check(self):
        reader, items = self.restart_until(1, Service.items)
        reader.close()
        assert all(key == value for key, value in items), f"wrong values: {items}"
        reported = get(self.cell.local("reported")).split()
        lost = set(reported) - dict(items).keys()
        if self.database is Tdb and self.busy is not None:
            # tdb ignores the error of a commit's last sync, which no file system can mend.
            own = [key for key in reported if key.startswith(self.busy.name.encode() + b"-")]
            lost.discard(own[-1])
        assert not lost, f"lost {len(lost)} of {len(reported)} commits: {sorted(lost)}"


# ---- Stories -----------------------------------------------------------


def rival(site, first):
    """The service starts on a second node too."""
    site.cell.outlast_fault()
    second = site.start(2)
    site.work(second)
    assert site.work(first), "a rival has ended the first service"
    site.finish(second)
    assert site.finish(first), "a rival has ended the first service"


def handover(site, first):
    """The service ends while a second node waits for the database."""
    site.cell.outlast_fault()
    first.close_in(1.5)
    site.finish(site.take_over(2))
    assert first.has_succeeded(), "a waiting rival has ended the first service"


def unharmed(site, first):
    site.cell.outlast_fault()
    assert site.finish(first), "the service has failed"


def unharmed_busy(site, first):
    assert first.keep_committing()
    unharmed(site, first)


def standby(site, first):
    """Another node takes over during the fault, and then the first service wakes up."""
    site.cell.await_fault()
    site.take_over(2).close()
    site.cell.await_repair()
    site.finish(first)


def standby_busy(site, first):
    site.make_busy(first)
    standby(site, first)


def alone(site, first):
    """Nobody takes over."""
    site.cell.outlast_fault()
    site.work(first)
    site.back_up()
    site.finish(first)


def neighbour(site, first):
    """After the fault, a second service starts on the same node."""
    site.cell.outlast_fault()
    second = site.start(3)
    for service in (second, first, second):
        site.work(service)
    site.finish(first)
    site.finish(second)


def restarted(site, first, end, node):
    """The service ends during the fault, and its restarts go on beyond that."""
    site.cell.await_fault()
    end(first)
    site.cell.release_fault()
    site.finish(site.take_over(node))


def sync_during_fault(site, first):
    descriptors = [os.open(path, os.O_RDONLY) for path in site.paths()]
    site.work(first)
    site.cell.await_fault()
    for fd in descriptors:
        try:
            os.fsync(fd)
        except OSError:
            pass
    site.cell.await_repair()


def synced(site, first):
    """The kernel tries to write back during the fault, and the service lives on."""
    sync_during_fault(site, first)
    site.back_up()
    site.finish(first)


def synced_and_awaited(site, first, seconds):
    """The service then exits, while the start of a standby is at one of its steps."""
    sync_during_fault(site, first)
    first.close_in(seconds)
    site.finish(site.take_over(2))


def awaited(site, first):
    """A standby's starts begin during the fault, and go on beyond it."""
    site.cell.await_fault()
    site.cell.release_fault()
    site.finish(site.take_over(2))
    site.finish(first)


def succeeded(site, first, node):
    """A successor starts after the fault, while the first service still exists."""
    site.cell.outlast_fault()
    site.finish(site.start(node))
    site.finish(first)
    site.finish(site.take_over(node))


def succeeded_busy(site, first, node):
    site.make_busy(first)
    site.cell.outlast_fault()
    first.kill()
    site.finish(site.take_over(node))


def idle_worker(site, first):
    """A second process makes its first commit after the fault, with a new descriptor."""
    worker = Service(BerkeleyDbWorker, site.cell.path(3), site.cell.local("reported"))
    assert worker.is_open, "the worker fails before the fault"
    for path in site.paths():
        os.fsync(os.open(path, os.O_RDONLY))
    site.work(first)
    site.cell.outlast_fault()
    first.kill()
    site.finish(worker)


# ---- The matrix --------------------------------------------------------


def named(*stories):
    return {story.__name__: story for story in stories}


def on_each_node(name, story, **arguments):
    return {f"{name}_{place}": functools.partial(story, node=node, **arguments)
            for place, node in (("here", 3), ("elsewhere", 2))}


HARMLESS = named(unharmed, unharmed_busy)
LOST_SESSION = named(standby, standby_busy, alone, neighbour)
RESTARTED = (on_each_node("killed", restarted, end=Service.kill) |
             on_each_node("closed", restarted, end=Service.close))
OUTAGE = (RESTARTED | named(synced) |
          {f"synced_and_awaited_{n}s": functools.partial(synced_and_awaited, seconds=n)
           for n in (2, 5, 8)})
ENDED_DAEMON = (on_each_node("idle", succeeded) | on_each_node("busy", succeeded_busy) |
                named(awaited) | RESTARTED)
DURABLE = [name for name in DATABASES if name != "tdb_plain"]

# {fault: (stories, databases)}
MATRIX = {
    "none": (named(rival, handover), DATABASES),
    "reload": (HARMLESS, DATABASES),
    "short_outage": (HARMLESS, DATABASES),
    "pause": (LOST_SESSION, DURABLE),
    "partition": (LOST_SESSION, DURABLE),
    "outage": (OUTAGE, DURABLE),
    "stop": (ENDED_DAEMON, DATABASES),
    "crash": (ENDED_DAEMON, DURABLE),
    # The others' locks would end the mount.
    "kept_mount": (ENDED_DAEMON | named(idle_worker), ["bdb"]),
}


def run(story, database, cell):
    site = Site(cell, *DATABASES[database])
    site.take_over(3).close()  # The files exist, and their pages are clean.
    story(site, site.take_over(3))
    site.check()


cells.main({f"{fault}.{name}.{database}": functools.partial(run, story, database)
            for fault, (stories, databases) in MATRIX.items()
            for name, story in stories.items() for database in databases})
