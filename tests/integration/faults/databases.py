"""Databases that map a file for writing, and a service that commits keys to one."""

import itertools
import multiprocessing
import os
import sqlite3
import sys
import time

import lmdb
import tdb
from bsddb3 import db as bdb

HANG_SECONDS = 90


class Lmdb:
    def __init__(self, directory):
        self.env = lmdb.open(directory, create=False)

    def commit(self, key):
        with self.env.begin(write=True) as txn:
            txn.put(key, key)

    def items(self):
        with self.env.begin() as txn:
            return list(txn.cursor())

    def close(self):
        self.env.close()


class PlainTdb:
    """Without transactions, tdb syncs nothing. A clean stop must still keep its records."""

    def __init__(self, directory):
        self.db = tdb.open(directory + "data.tdb", flags=os.O_RDWR | os.O_CREAT)

    def commit(self, key):
        self.db.store(key, key)

    def items(self):
        return [(key, self.db.get(key)) for key in self.db.keys()]

    def close(self):
        self.db.close()


class Tdb(PlainTdb):
    def commit(self, key):
        self.db.transaction_start()
        super().commit(key)
        self.db.transaction_commit()


class BerkeleyDb:
    """Each start runs a recovery, which replaces the mapped files. It takes no file lock."""

    FLAGS = (bdb.DB_CREATE | bdb.DB_RECOVER | bdb.DB_INIT_TXN | bdb.DB_INIT_LOG |
             bdb.DB_INIT_LOCK | bdb.DB_INIT_MPOOL)

    def __init__(self, directory):
        self.env = bdb.DBEnv()
        self.env.set_lg_max(512 * 1024)  # The default log has 10 MiB.
        self.env.open(directory, self.FLAGS)
        self.db = bdb.DB(self.env)
        self.db.open("data.db", dbtype=bdb.DB_BTREE, flags=bdb.DB_CREATE | bdb.DB_AUTO_COMMIT)

    def commit(self, key):
        self.db.put(key, key)

    def items(self):
        return self.db.items()

    def close(self):
        self.db.close()
        self.env.close()


class RegisteredBerkeleyDb(BerkeleyDb):
    """A start runs a recovery only if the locks show that a process has died."""

    FLAGS = BerkeleyDb.FLAGS | bdb.DB_REGISTER


class BerkeleyDbWorker(BerkeleyDb):
    """It joins another process's environment, and opens the log at its first commit."""

    FLAGS = BerkeleyDb.FLAGS & ~bdb.DB_RECOVER


class SqliteWal:
    def __init__(self, directory):
        self.db = sqlite3.connect(directory + "data.sqlite", isolation_level=None)
        self.db.execute("PRAGMA journal_mode = WAL")
        self.db.execute("CREATE TABLE IF NOT EXISTS items (key PRIMARY KEY, value)")

    def commit(self, key):
        self.db.execute("INSERT INTO items VALUES (?, ?)", (key, key))

    def items(self):
        return self.db.execute("SELECT key, value FROM items").fetchall()

    def close(self):
        self.db.close()


class Service:
    """A process that has a database open. It exits at its first error.

    It appends the key of each successful commit to the file `reported`. A method returns
    a false value if the process has failed or was killed, and raises an error if it hangs.
    """

    numbers = itertools.count(1)

    def __init__(self, database, directory, reported):
        self.name = f"service{next(self.numbers)}"
        self.pipe, theirs = multiprocessing.Pipe()
        self.process = multiprocessing.get_context("fork").Process(
            target=self._run, args=(theirs, database, directory, reported), daemon=True)
        self.process.start()
        theirs.close()
        self.is_open = self._answer()

    def commit(self, count):
        return self._ask("commit", count)

    def keep_committing(self):
        """Returns without waiting. The next request ends the series."""
        return self._ask("keep_committing")

    def items(self):
        return self._ask("items")

    def close(self):
        self.close_in(0)
        return self.has_succeeded()

    def close_in(self, seconds):
        """Returns without waiting."""
        self._ask("close", seconds)

    def has_succeeded(self):
        """Waits for the exit."""
        return self._exit_code() == 0

    def kill(self):
        self.process.kill()
        self._exit_code()

    def _ask(self, verb, number=0):
        try:
            self.pipe.send((verb, number))
        except ConnectionError:
            return None
        return self._answer()

    def _answer(self):
        assert self.pipe.poll(HANG_SECONDS), f"{self.name} hangs"
        try:
            return self.pipe.recv()
        except (EOFError, ConnectionError):
            self._exit_code()
            return None

    def _exit_code(self):
        self.process.join(HANG_SECONDS)
        assert self.process.exitcode is not None, f"{self.name} does not exit"
        return self.process.exitcode

    def _run(self, pipe, database, directory, reported):
        try:
            db = database(directory)
            try:
                with open(reported, "ab", buffering=0) as log:
                    self._serve(pipe, db, log)
            finally:
                db.close()  # Also after an error, when it must do no harm.
        except Exception as error:
            sys.exit(f"{self.name}: {error!r}")

    def _serve(self, pipe, db, log):
        def commit():
            key = next(keys)
            db.commit(key)
            log.write(key + b"\n")

        keys = (f"{self.name}-{n}".encode() for n in itertools.count(1))
        pipe.send(True)
        while True:
            verb, number = pipe.recv()
            if verb == "commit":
                for _ in range(number):
                    commit()
            pipe.send(db.items() if verb == "items" else True)
            if verb == "close":
                time.sleep(number)
                return
            while verb == "keep_committing" and not pipe.poll(0.1):
                commit()
