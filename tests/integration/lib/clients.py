#!/usr/bin/env python3
"""Runs random clients on several mounts and records a history of their calls.

Usage: clients.py [OPTION...] OUT DIR...

Each DIR is the same directory on another node, starting with node 1. OUT is
the history, in the format of tests/tools/linearizability/main.c. The clients
run until the file OUT.stop exists, which means that the faults have ended. Then
every file is read once more on each mount.

The caller lists the faults in OUT.events. Each line has the real time in
nanoseconds, followed by one of:

  pause NODE, resume NODE    calls on that node cannot return in between
  lost, back                 there is no quorum in between
  fault                      another fault begins

--clients N  the number of clients (default: two for each DIR)
--seed N     the seed of their operations
--bound MS   the longest allowed call, not counting pauses of its node; it starts
             again, once, if another fault begins during the call
--gap MS     the longest allowed time without a successful change, not counting
             time without a quorum
--kill MS    the mean interval at which a client is killed (default: never)
--limit S    the time limit of the whole run
--bursts     use one node at a time; the others read only as its turn ends

Exit status: 1 if a bound was exceeded or a call failed with an unexpected
error, otherwise 0.

Each client is a process, so it can hang or be killed without affecting the
others. It writes its next operation to OUT.d/NUMBER.now, so that the parent can
complete the history of a killed client.

Each kind of file is used only in ways that keep every operation atomic:

  rG.I        Replaced by O_TRUNC and one write, appended to, never removed.
              Only one client on each mount uses it: an access by another would
              commit the deferred truncation.
  aG.I        Appended to.
  nG.sI nG.cI Replaced by renaming a new file, created with O_EXCL, removed and
              renamed. Renames go between a shared name (s) and the client's own
              name (c), because the kernel looks up the two names one after the
              other and skips the rename if it finds the same file twice.
  lG.0 pG.0   Locked with flock(2) and with fcntl(2), respectively.

The generation G grows with time. Each file is therefore used only briefly,
which bounds the linearizability checker's search.
"""

import argparse
import errno
import fcntl
import mmap
import os
import random
import signal
import struct
import sys
import time

GENERATION_NS = 2_000_000_000
GENERATIONS = 4  # The number of generations in use at a time.
THINK_TIME_S = 0.03  # The longest pause between two operations.
# With --bursts: a node's turn, and when in it the appends and the reads begin.
# Pair commits begin PAIR_QUIET_MS after the reads of the previous turn.
TURN_NS, APPENDS_NS, READS_NS = 500_000_000, 400_000_000, 470_000_000
WAIT_S = 1.0  # The longest wait for a lock.
# After a write that took longer than this, the history allows for the
# truncation to have been committed on its own.
DEFERRAL_NS = 60_000_000
SLOW_NS = 500_000_000  # Calls that take longer are recorded.
REFUSALS = {errno.EROFS, errno.ENOSPC, errno.ESTALE}
# The kernel may return EIO just after the daemon was killed.
GONE = {errno.ENOTCONN, errno.ECONNABORTED, errno.EIO}
UNKNOWN = GONE | {errno.ETIMEDOUT, errno.EINTR}
SLOT_BYTES = 8
FINAL_READ_S = 20  # How long the final reads wait for a mount.
HUNG_MAX = 10  # The run ends after more hangs than this.


class LockTimeout(Exception):
    pass


def interrupt(_signal, _frame):
    raise LockTimeout


def outcome(error):
    return "refused" if error.errno in REFUSALS else "maybe"


class Client:
    """A client process. `number` is unique; a replacement inherits `slot`."""

    def __init__(self, args, slots, slot, number, node):
        self.args, self.slots, self.slot = args, slots, slot
        self.number, self.node = number, node
        self.dir = args.dirs[node]
        self.folder = None
        self.random = random.Random(args.seed * 100003 + number)
        self.count = 0
        self.known = set()  # Files that exist and are never removed.
        self.out = os.open(f"{args.out}.d/{number}", os.O_WRONLY | os.O_CREAT
                           | os.O_APPEND, 0o644)
        self.now = os.open(f"{args.out}.d/{number}.now",
                           os.O_WRONLY | os.O_CREAT, 0o644)

    def line(self, *words):
        os.write(self.out, (" ".join(map(str, words)) + "\n").encode())

    def record(self, begin, end, result, *what):
        self.line(begin, end, self.number, result, *what)

    def record_intent(self, begin, *what):
        text = " ".join(map(str, (begin, *what)))
        os.pwrite(self.now, text.ljust(255).encode() + b"\n", 0)

    def call(self, function, *arguments):
        """Makes a call, and publishes its start time for the parent to
        watch."""
        begin = time.monotonic_ns()
        struct.pack_into("q", self.slots, self.slot * SLOT_BYTES, begin)
        try:
            return function(*arguments)
        except OSError as error:
            if error.errno not in REFUSALS | UNKNOWN | {
                    errno.ENOENT, errno.EEXIST, errno.EAGAIN, errno.EACCES}:
                self.anomaly(function, error)
            raise
        finally:
            end = time.monotonic_ns()
            struct.pack_into("q", self.slots, self.slot * SLOT_BYTES, 0)
            if end - begin > SLOW_NS:
                self.line("#", "call", begin, end, self.node + 1,
                          function.__name__)

    def anomaly(self, what, error):
        self.line("#", "anomaly", self.number, getattr(what, "__name__", what),
                  error)

    def token(self):
        self.count += 1
        return f"{self.number}.{self.count}"

    def open_path(self):
        try:
            return os.open(self.dir, os.O_PATH | os.O_DIRECTORY)
        except OSError as error:
            if error.errno != errno.ENOMEM:
                raise
            # See "Nested mounts" in docs/reference/kernel.md.
            raise OSError(errno.ETIMEDOUT, "no quorum") from None

    def open_folder(self):
        """Opens the directory. Calls are relative to the descriptor, so that
        they never reach the directory below a mount that has gone."""
        if self.folder is not None:
            os.close(self.folder)
            self.folder = None
        try:
            folder = self.call(self.open_path)
            try:
                self.call(os.stat, folder)
                self.folder = folder
            finally:
                if self.folder is None:
                    os.close(folder)
        except OSError:
            time.sleep(0.05)  # Wait for the daemon to restart.
        return self.folder is not None

    def open(self, key, flags):
        return self.call(self.open_at, key, flags)

    def open_at(self, key, flags):
        return os.open(key, flags, 0o644, dir_fd=self.folder)

    def rename_at(self, old, new):
        os.rename(old, new, src_dir_fd=self.folder, dst_dir_fd=self.folder)

    def unlink_at(self, key):
        os.unlink(key, dir_fd=self.folder)

    def close(self, fd):
        try:
            self.call(os.close, fd)
        except OSError:
            pass  # The outcome of every write is already recorded.

    # ---- Values --------------------------------------------------------

    def write(self, what, flags, side, key):
        """`side` is the effect of the open alone, if nothing is written."""
        token = self.token()
        begin = time.monotonic_ns()
        self.record_intent(begin, what, key, token)
        try:
            fd = self.open(key, os.O_WRONLY | os.O_CREAT | flags)
        except OSError as error:
            if error.errno == errno.ENOENT:
                self.anomaly(what, error)
            self.record(begin, "-", "refused", what, key, token)
            if outcome(error) != "refused":
                self.record(begin, "-", "maybe", side, key)
            return error
        failure = None
        data = token.encode() + b"\n"
        try:
            if self.call(os.write, fd, data) != len(data):
                self.anomaly(what, "short write")
            end, result = time.monotonic_ns(), "ok"
        except OSError as error:
            end, result, failure = "-", outcome(error), error
        self.record(begin, end, result, what, key, token)
        if (result != "ok" or end - begin > DEFERRAL_NS
                or (side == "touch" and key not in self.known)):
            self.record(begin, end, "maybe", side, key)
        if result == "ok":
            self.known.add(key)
        self.close(fd)
        return failure

    def set(self, key):
        return self.write("set", os.O_TRUNC, "empty", key)

    def append(self, key):
        return self.write("append", os.O_APPEND, "touch", key)

    def read(self, key):
        begin = time.monotonic_ns()
        self.record_intent(begin, "read", key)
        try:
            fd = self.open(key, os.O_RDONLY)
        except OSError as error:
            if error.errno == errno.ENOENT:
                self.record(begin, time.monotonic_ns(), "none", "read", key)
                return None
            return error
        failure = None
        try:
            data = self.call(os.read, fd, 1 << 20)
            end = time.monotonic_ns()
            tokens = data.decode(errors="backslashreplace").split()
            if data and not data.endswith(b"\n"):
                tokens.append("torn!")
            self.record(begin, end, "ok", "read", key, *tokens)
            self.known.add(key)
        except OSError as error:
            failure = error
        self.close(fd)
        return failure

    # ---- Names ---------------------------------------------------------

    def change(self, what, function, arguments, other=None):
        """Records a call that is one operation. `other` maps an expected errno
        to its result in the history."""
        begin = time.monotonic_ns()
        self.record_intent(begin, *what)
        try:
            made = self.call(function, *arguments)
            self.record(begin, time.monotonic_ns(), "ok", *what)
            return made
        except OSError as error:
            end = time.monotonic_ns()
            if other is not None and error.errno == other[0]:
                self.record(begin, end, other[1], *what)
                return None
            result = outcome(error)
            self.record(begin, "-", result, *what)
            return error

    def put(self, key):
        token = self.token()
        new = f"t{token}"
        try:
            fd = self.open(new, os.O_WRONLY | os.O_CREAT | os.O_EXCL)
        except OSError as error:
            return error
        try:
            self.call(os.write, fd, token.encode() + b"\n")
        except OSError as error:
            return error
        finally:
            self.close(fd)
        return self.change(("set", key, token), self.rename_at, (new, key))

    def create(self, key):
        made = self.change(
            ("create", key), self.open_at,
            (key, os.O_WRONLY | os.O_CREAT | os.O_EXCL),
            (errno.EEXIST, "exists"))
        if isinstance(made, int):
            self.close(made)
            return None
        return made

    def unlink(self, key):
        return self.change(("unlink", key), self.unlink_at, (key,),
                           (errno.ENOENT, "none"))

    def rename(self, key, other):
        return self.change(("rename", key, other), self.rename_at,
                           (key, other), (errno.ENOENT, "none"))

    # ---- Locks ---------------------------------------------------------

    def lock(self, key):
        take = fcntl.flock if key[0] == "l" else fcntl.lockf
        is_exclusive = self.random.randrange(3) > 0
        waits = self.random.randrange(2) == 0
        try:
            fd = self.open(key, os.O_RDWR | os.O_CREAT)
        except OSError as error:
            return error
        failure = self.locked(
            take, fd, ("lock" if is_exclusive else "share", key),
            (fcntl.LOCK_EX if is_exclusive else fcntl.LOCK_SH)
            | (0 if waits else fcntl.LOCK_NB))
        self.close(fd)
        return failure

    def locked(self, take, fd, what, flags):
        begin = time.monotonic_ns()
        self.record_intent(begin, *what)
        try:
            signal.setitimer(signal.ITIMER_REAL, WAIT_S)
            try:
                self.call(take, fd, flags)
            finally:
                signal.setitimer(signal.ITIMER_REAL, 0)
        except LockTimeout:
            # The lock may have been granted just before the timeout.
            self.record(begin, "-", "maybe", *what)
            self.record(begin, "-", "maybe", "unlock", what[1])
            return None
        except OSError as error:
            if error.errno in (errno.EAGAIN, errno.EACCES):
                self.record(begin, time.monotonic_ns(), "busy", *what)
                return None
            self.record(begin, "-", outcome(error), *what)
            if outcome(error) != "refused":
                self.record(begin, "-", "maybe", "unlock", what[1])
            return error
        self.record(begin, time.monotonic_ns(), "ok", *what)
        time.sleep(self.random.random() * THINK_TIME_S)
        unlock = time.monotonic_ns()
        self.record_intent(unlock, "unlock", what[1])
        try:
            self.call(take, fd, fcntl.LOCK_UN)
            self.record(unlock, time.monotonic_ns(), "ok", "unlock", what[1])
        except OSError as error:
            # The lock may have been lost at any time since it was requested.
            self.record(begin, "-", "maybe", "unlock", what[1])
            return error
        return None

    # ---- Main loop -----------------------------------------------------

    def step(self):
        r = self.random
        g = time.monotonic_ns() // GENERATION_NS - r.randrange(GENERATIONS)
        shared, own = f"n{g}.s{r.randrange(2)}", f"n{g}.c{self.slot}"
        is_first = self.slot < len(self.args.dirs)  # First of its mount.
        what = r.randrange(100 if is_first else 52) + (0 if is_first else 48)
        if what < 25:
            return self.read(f"r{g}.{r.randrange(3)}")
        if what < 37:
            return self.set(f"r{g}.{r.randrange(3)}")
        if what < 48:
            return self.append(f"r{g}.{r.randrange(3)}")
        if what < 54:
            return self.append(f"a{g}.0")
        if what < 60:
            return self.read(f"a{g}.0")
        if what < 70:
            return self.read(r.choice((shared, own)))
        if what < 75:
            return self.put(shared)
        if what < 79:
            return self.create(shared)
        if what < 82:
            return self.unlink(r.choice((shared, own)))
        if what < 86:
            return self.rename(shared, own)
        if what < 90:
            return self.rename(own, shared)
        return self.lock(f"{r.choice('lp')}{g}.0")

    def burst_step(self):
        """A turn ends with appends, which all other clients read at once.
        A second appender would leave the checker too many orders to try."""
        turn, at = divmod(time.monotonic_ns(), TURN_NS)
        key = f"a{turn}.1"
        node = turn % len(self.args.dirs)
        if self.node == node and at < APPENDS_NS:
            return self.step()
        if self.slot == node:  # The first client of that mount.
            return self.append(key)
        time.sleep(max(0, READS_NS - at) / 10**9)
        return self.read(key)

    def run(self, is_over):
        while not is_over():
            if self.folder is None and not self.open_folder():
                continue
            error = self.burst_step() if self.args.bursts else self.step()
            if error is not None and error.errno in GONE:
                self.open_folder()
            if error is not None or not self.args.bursts:
                time.sleep(self.random.random() * THINK_TIME_S)

    def read_all(self, keys):
        """Reads every file once more, in random order."""
        keys = list(keys)
        self.random.shuffle(keys)
        deadline = time.monotonic() + FINAL_READ_S
        while self.folder is None and time.monotonic() < deadline:
            self.open_folder()
        if self.folder is None:
            self.anomaly("read", "the mount is unavailable")
            return
        failed = 0
        for key in keys:
            error = self.read(key)
            if error is not None:
                self.anomaly("read", error)
                failed += 1
            if failed == HUNG_MAX:
                break


# ---- The parent ---------------------------------------------------------


class Parent:
    def __init__(self, args):
        self.args = args
        self.n = args.clients or 2 * len(args.dirs)
        self.slots = mmap.mmap(-1, (self.n + len(args.dirs) + 1) * SLOT_BYTES)
        self.pids = {}  # slot: (pid, client number)
        self.numbers = 0
        self.hung = []
        self.killed = 0
        self.began = self.ended = time.monotonic_ns()

    def start(self, slot, run):
        number = self.numbers
        self.numbers += 1
        node = slot % len(self.args.dirs)
        pid = os.fork()
        if pid == 0:
            status = 1
            try:
                signal.signal(signal.SIGALRM, interrupt)
                run(Client(self.args, self.slots, slot, number, node))
                status = 0
            except BaseException as error:  # Never return into the parent.
                print(f"client {number}: {error!r}", file=sys.stderr)
            finally:
                os._exit(status)
        self.pids[slot] = pid, number

    def end(self, slot):
        pid, _ = self.pids.pop(slot)
        os.kill(pid, signal.SIGKILL)
        deadline = time.monotonic() + 30
        while os.waitpid(pid, os.WNOHANG)[0] == 0:
            if time.monotonic() > deadline:
                self.hung.append(f"process {pid} cannot be killed")
                break
            time.sleep(0.01)
        struct.pack_into("q", self.slots, slot * SLOT_BYTES, 0)

    def watch(self):
        """Kills clients whose call far exceeds the bound; true if any did."""
        now = time.monotonic_ns()
        found = False
        pauses = self.spans("pause", "resume")
        for slot in list(self.pids):
            begin, = struct.unpack_from("q", self.slots, slot * SLOT_BYTES)
            node = str(slot % len(self.args.dirs) + 1)
            if begin and (now - begin - overlap(pauses, begin, now, node)
                          > 3 * self.args.bound * 1_000_000):
                self.hung.append(f"client {self.pids[slot][1]} hangs")
                self.end(slot)
                found = True
        return found

    def reap(self, slot):
        pid, number = self.pids[slot]
        done, status = os.waitpid(pid, os.WNOHANG)
        if done == 0:
            return False
        del self.pids[slot]
        if status != 0:
            self.hung.append(f"client {number} ended with {status}")
        return True

    def load(self):
        r = random.Random(self.args.seed)
        for slot in range(self.n):
            self.start(slot, lambda c: c.run(self.is_over))
        next_kill = time.monotonic()
        while not os.path.exists(self.args.out + ".stop"):
            if self.is_late():
                self.hung.append(f"still running after {self.args.limit} s")
                break
            if len(self.hung) > HUNG_MAX:
                break
            time.sleep(0.05)
            self.watch()
            for slot in range(self.n):
                if slot not in self.pids or self.reap(slot):
                    self.start(slot, lambda c: c.run(self.is_over))
            if self.args.kill and time.monotonic() > next_kill:
                next_kill = (time.monotonic() + r.random() * 2
                             * self.args.kill / 1000)
                self.killed += 1
                self.end(r.randrange(self.n))
        self.ended = time.monotonic_ns()
        self.slots[-1] = 1
        self.wait()

    def is_late(self):
        return time.monotonic_ns() - self.began > self.args.limit * 10**9

    def is_over(self):
        return self.slots[-1] != 0

    def wait(self):
        while self.pids:
            time.sleep(0.02)
            self.watch()
            for slot in list(self.pids):
                if not self.reap(slot) and self.is_late():
                    self.hung.append(f"client {self.pids[slot][1]} is late")
                    self.end(slot)

    def read_all(self, keys):
        """Reads every file once more on every mount."""
        for i in range(len(self.args.dirs)):
            # Round down to a slot of node 1, then add the node's offset.
            slot = self.n - self.n % len(self.args.dirs) + i
            self.start(slot, lambda c: c.read_all(keys))
        self.wait()

    # ---- Evaluation ----------------------------------------------------

    def lines(self):
        for number in range(self.numbers):
            path = f"{self.args.out}.d/{number}"
            if not os.path.exists(path + ".now"):
                continue  # It was killed before it did anything.
            with open(path, encoding="utf-8") as file:
                mine = file.read().splitlines()
            with open(path + ".now", encoding="utf-8") as file:
                intended = file.read().split()
            yield from mine
            yield from unfinished(number, mine, intended)

    def events(self):
        """Yields (TIME, WORD, NODE) from OUT.events, in monotonic time."""
        offset = time.time_ns() - time.monotonic_ns()
        try:
            with open(self.args.out + ".events", encoding="utf-8") as file:
                lines = file.read().splitlines()
        except FileNotFoundError:
            lines = []
        for line in lines:
            at, what, *node = line.split()
            yield int(at) - offset, what, node[0] if node else ""

    def spans(self, first, last):
        """Returns (BEGIN, END, NODE) for each pair of these events."""
        opened, found = {}, []
        for at, what, node in self.events():
            if what == first:
                opened.setdefault(node, at)
            elif what == last and node in opened:
                found.append((opened.pop(node), at, node))
        now = time.monotonic_ns()
        return found + [(at, now, node) for node, at in opened.items()]

    def evaluate(self, lines):
        """Prints a summary; returns false if a requirement was violated."""
        pauses = self.spans("pause", "resume")
        lost = self.spans("lost", "back")
        faults = [at for at, what, _ in self.events() if what == "fault"]
        counts, ends, slow, anomaly = {}, [self.began, self.ended], [], []
        longest, changes = 0, 0
        for line in lines:
            words = line.split()
            if words[:2] == ["#", "call"]:
                begin, end, node = int(words[2]), int(words[3]), words[4]
                took = waited_ms(pauses, begin, end, node)
                longest = max(longest, took)
                per_fault = [max(waited_ms(pauses, begin, at, node),
                                 waited_ms(pauses, at, end, node))
                             for at in faults if begin < at < end]
                if min(per_fault, default=took) > self.args.bound:
                    slow.append(f"{took} ms: {words[5]} at node {node}")
            elif words[:2] == ["#", "anomaly"]:
                anomaly.append(line)
            elif words[0] != "#":
                counts[words[3]] = counts.get(words[3], 0) + 1
                if words[3] == "ok" and words[4] != "read":
                    ends.append(int(words[1]))
                    changes += 1
        ends.sort()
        gaps = [((b - a - overlap(lost, a, b, "")) // 10**6, a)
                for a, b in zip(ends, ends[1:]) if b - a > SLOW_NS]
        gap, at = max(gaps, default=(SLOW_NS // 10**6, self.began))
        print(" ".join(f"{n} {what}," for what, n in sorted(counts.items())),
              f"the longest call {max(longest, SLOW_NS // 10**6)} ms,",
              f"{gap} ms without a change {(at - self.began) / 10**9:.1f} s",
              f"after the start, {self.killed} clients killed")
        for text in (self.hung + slow + anomaly)[:40]:
            print(text)
        if gap > self.args.gap:
            print(f"nothing succeeded for {gap} ms")
        if changes == 0:
            print("nothing was changed")
        return not (self.hung or slow or anomaly or gap > self.args.gap
                    or changes == 0)


def overlap(spans, begin, end, node):
    """Returns how much of the node's spans lies between begin and end."""
    return sum(max(0, min(end, b) - max(begin, a))
               for a, b, n in spans if n == node)


def waited_ms(pauses, begin, end, node):
    """Returns the time from begin to end without the node's pauses."""
    return (end - begin - overlap(pauses, begin, end, node)) // 10**6


def files_of(lines):
    files = set()
    for line in lines:
        words = line.split()
        if words[0] != "#":
            files.add(words[5])
            if words[4] == "rename":
                files.add(words[6])
    return sorted(name for name in files if name[0] in "ran")


def unfinished(number, lines, intended):
    """Yields "maybe" events for a killed client's last call and held locks."""
    held = {}
    begun = set()
    for line in lines:
        words = line.split()
        if words[0] == "#":
            continue
        begun.add(words[0])
        if words[4] in ("lock", "share") and words[3] == "ok":
            held[words[5]] = words[0]
        elif words[4] == "unlock":
            held.pop(words[5], None)
    if intended and intended[0] not in begun:
        begin, what, *rest = intended
        side = {"set": "empty", "append": "touch", "lock": "unlock",
                "share": "unlock"}.get(what)
        if what != "read":
            yield " ".join((begin, "-", str(number), "maybe", what, *rest))
        if side:
            yield f"{begin} - {number} maybe {side} {rest[0]}"
        if what == "unlock":
            held.pop(rest[0], None)
    for key, begin in held.items():
        yield f"{begin} - {number} maybe unlock {key}"


def main():
    options = argparse.ArgumentParser()
    options.add_argument("--clients", type=int, default=0)
    options.add_argument("--seed", type=int, default=1)
    options.add_argument("--bound", type=int, default=6000)
    options.add_argument("--gap", type=int, default=10000)
    options.add_argument("--kill", type=int, default=0)
    options.add_argument("--limit", type=int, default=3600)
    options.add_argument("--bursts", action="store_true")
    options.add_argument("out")
    options.add_argument("dirs", nargs="+")
    args = options.parse_args()
    os.mkdir(args.out + ".d")
    parent = Parent(args)
    try:
        parent.load()
        parent.read_all(files_of(parent.lines()))
        lines = list(parent.lines())
    finally:
        for slot in list(parent.pids):
            parent.end(slot)
    with open(args.out, "w", encoding="utf-8") as out:
        out.writelines(line + "\n" for line in lines
                       if not line.startswith("# call"))
    sys.exit(0 if parent.evaluate(lines) else 1)


main()
