#!/usr/bin/env python3
"""Runs a watcher and a client on each mount, and records what they see.

Usage: transfers.py SEED OUT MOUNT...

The clients transfer amounts between the files bank/account* through .txn. Each
transfer also creates a receipt. In between, they read all accounts, put a file
without a comparison, or write one in the usual way. They run until OUT/stop
exists. check_transfers.py checks the records, which are:

  OUT/watch.NODE  the lines of .watch; the watcher resumes after a crash
  OUT/journal     a JSON object for each operation
  OUT/final       the range of revisions, and the files of each node at its end

Exit status: 1 if a call failed with an unexpected error.
"""

import errno
import itertools
import json
import os
import random
import sys
import threading
import time
import traceback

ACCOUNTS = [f"bank/account{i}" for i in range(4)]
FIRST_BALANCE = 1000
PAUSE_S = 0.08  # The longest pause before a write.
RETRY_S = 0.02
# The errors of a node that has crashed.
GONE = {errno.ENOTCONN, errno.ECONNABORTED, errno.EIO}
# What an error says about a change. The first two mean that it had no effect.
RESULTS = {errno.ECANCELED: "canceled", errno.EROFS: "refused",
           **dict.fromkeys(GONE | {errno.ETIMEDOUT, errno.ESTALE}, "unknown")}


class Mount:
    """An open mount, so that no call can reach the directory below a dead one."""

    def __init__(self, path):
        try:
            self.bank = os.open(f"{path}/bank", os.O_PATH)
        except FileNotFoundError:
            raise OSError(errno.ENOTCONN, "not mounted") from None
        except OSError as error:
            if error.errno != errno.ENOMEM:
                raise
            # See "Nested mounts" in docs/reference/kernel.md.
            raise OSError(errno.ETIMEDOUT, "no quorum") from None

    def __enter__(self):
        return self

    def __exit__(self, *_):
        os.close(self.bank)

    def open(self, path, mode):
        return open(f"../{path}", mode, buffering=0,
                    opener=lambda name, flags: os.open(name, flags, 0o644, dir_fd=self.bank))

    def read(self, path):
        with self.open(path, "rb") as file:
            return file.read().decode()

    def write(self, path, text):
        with self.open(path, "wb") as file:
            # Most faults then meet a write, and not the lookup before it.
            time.sleep(random.uniform(0, PAUSE_S))
            if file.write(text.encode()) != len(text):
                raise RuntimeError(f"{path}: short write")

    def revision_of(self, path):
        with self.open(path, "rb") as file:
            return int(os.getxattr(file.fileno(), "user.huffleraft.rev"))

    def transact(self, values, revisions):
        self.write(".txn", json.dumps({
            "compare": [{"path": path, "rev": rev} for path, rev in revisions.items()],
            "put": [{"path": path, "value": str(value)} for path, value in values.items()],
        }))

    def read_accounts(self, paths):
        """Returns revisions, and balances that are at least as new."""
        revisions = {path: self.revision_of(path) for path in paths}
        return revisions, {path: int(self.read(path)) for path in paths}


class Client:
    def __init__(self, node, seed, journal):
        self.node = node
        self.random = random.Random(f"{seed}.{node}")
        self.journal = journal
        self.paths = (f"bank/{node}.{i}" for i in itertools.count())
        self.accounts = None

    def record(self, kind, result, **fields):
        line = json.dumps({"node": self.node, "kind": kind, "result": result, **fields})
        os.write(self.journal, f"{line}\n".encode())

    def change(self, kind, perform, **fields):
        path = next(self.paths)
        try:
            perform(path)
            result = "ok"
        except OSError as error:
            if error.errno not in RESULTS:
                raise
            result = RESULTS[error.errno]
        self.record(kind, result, path=path, **fields)

    def transfer(self, mount):
        # Some transfers reuse old revisions, so that comparisons must fail.
        if self.accounts is None or self.random.random() > 0.2:
            self.accounts = mount.read_accounts(self.random.sample(ACCOUNTS, 2))
        revisions, balances = self.accounts
        source, target = balances
        amount = self.random.randint(1, 99)
        values = {source: balances[source] - amount, target: balances[target] + amount}
        self.change("transfer", lambda path: mount.transact({**values, path: path}, revisions),
                    amounts={source: -amount, target: amount})

    def put(self, mount):
        self.change("put", lambda path: mount.transact({path: path}, {}))

    def write(self, mount):
        self.change("write", lambda path: mount.write(path, path))

    def audit(self, mount):
        revisions, balances = mount.read_accounts(ACCOUNTS)
        if all(mount.revision_of(path) == revisions[path] for path in ACCOUNTS):
            self.record("audit", "ok", balances=balances)

    def run(self, path, stop):
        operations = [self.transfer] * 3 + [self.audit] * 2 + [self.put, self.write]
        while not os.path.exists(stop):
            try:
                with Mount(path) as mount:
                    self.random.choice(operations)(mount)
            except OSError as error:
                if error.errno not in RESULTS:
                    raise
                time.sleep(RETRY_S)


class Watcher:
    def __init__(self, out, revision):
        self.out = out
        self.revision = revision

    def follow(self, mount):
        with mount.open(".watch", "r+b") as stream:
            stream.write(b"from %d\n" % (self.revision + 1))
            rest = b""
            while data := stream.read(65536):
                *lines, rest = (rest + data).split(b"\n")
                for line in lines:
                    self.out.write(line + b"\n")
                    self.revision = int(line.split()[0])

    def run(self, path):
        while True:
            try:
                with Mount(path) as mount:
                    self.follow(mount)
            except OSError as error:
                if error.errno not in RESULTS:
                    raise
            time.sleep(RETRY_S)


def start(function, *arguments):
    thread = threading.Thread(target=function, args=arguments, daemon=True)
    thread.start()
    return thread


def abort(failure):
    traceback.print_exception(failure.exc_value)
    sys.stderr.flush()
    os._exit(1)


def read_files(path):
    with Mount(path) as mount:
        files = [f"bank/{name}" for name in os.listdir(f"{path}/bank")]
        return {file: {"value": mount.read(file), "revision": mount.revision_of(file)}
                for file in files}


def read_revision(path):
    with Mount(path) as mount:
        return int(mount.read(".revision"))


def main(seed, out, *paths):
    threading.excepthook = abort
    os.mkdir(f"{paths[0]}/bank")
    first = read_revision(paths[0]) + 1
    with Mount(paths[0]) as mount:
        mount.transact(dict.fromkeys(ACCOUNTS, FIRST_BALANCE), {})
    journal = os.open(f"{out}/journal", os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o644)
    watchers, clients = [], []
    for node, path in enumerate(paths, 1):
        watchers.append(Watcher(open(f"{out}/watch.{node}", "wb", buffering=0), first - 1))
        start(watchers[-1].run, path)
        clients.append(start(Client(node, seed, journal).run, path, f"{out}/stop"))
    for client in clients:
        client.join()

    print("the clients have stopped", flush=True)
    stopped = time.monotonic()
    last = None
    while last != (revision := read_revision(paths[0])):  # A late change may still commit.
        last = revision
        files = [read_files(path) for path in paths]
    print(f"{len(files[0])} files were read in {time.monotonic() - stopped:.0f} s", flush=True)
    while any(watcher.revision < last for watcher in watchers):
        time.sleep(RETRY_S)
    with open(f"{out}/final", "w") as file:
        json.dump({"first": first, "last": last, "files": files}, file)


if __name__ == "__main__":
    if len(sys.argv) < 4:
        sys.exit(__doc__)
    main(*sys.argv[1:])
