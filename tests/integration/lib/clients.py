#!/usr/bin/env python3
"""Clients that change, read and lock files on several mounts of one directory.

clients.py [OPTION...] OUT DIR...   DIR of node 1, of node 2...: the same

Writes OUT, a history as tests/tools/history reads it. Goes on until OUT.stop is
there, which says that nothing befalls the nodes any more; then each file is
read once more on each mount.

OUT.events says what befell them, a line each: NANOSECONDS of the real time, and

  pause NODE, resume NODE    its calls cannot return in between
  lost, back                 there is no majority in between

--clients N  how many (two for each DIR)
--seed N     of what they do
--bound MS   what one call may take, but for a pause of its node
--gap MS     how long no change may succeed, but for the time without a majority
--kill MS    about how often a client is killed (never)
--limit S    the most that all of it may take

Exit status: 0; 1 if a call took longer, nothing succeeded for longer, or a call
failed as none should.

Each client is a process: that it hangs or is killed concerns no other. What it
is about to do it notes in OUT.d/SLOT.now, so that whoever finds it dead knows.

Files are used so that what one of these operations does happens at once:

  rG.I        set by O_TRUNC and one write, appended to, never removed; by one
              client of each mount: others of that mount would see the file
              truncated, which is then published
  aG.0        appended to
  nG.sI nG.cI replaced by a rename of a new file, made by O_EXCL, removed, and
              renamed: those of all to that of one client, and back by it. (A
              kernel takes a rename for done if both names are the same file,
              and looks at one after the other.)
  lG.0 pG.0   locked by flock(2), by fcntl(2)

G goes up with the time: files are used for a while only, so that the search for
the order of what was done to one has an end.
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
GENERATIONS = 4  # In use at a time.
PACE_S = 0.03  # The longest time between two calls.
WAIT_S = 1.0  # The longest time for a lock.
# A truncated file that nobody writes is published empty after 100 ms.
FOLD_NS = 60_000_000
SLOW_NS = 500_000_000  # Calls that are looked at.
REFUSALS = {errno.EROFS, errno.ENOSPC, errno.ESTALE, errno.ENOTCONN}
# A kernel whose daemon has just been killed may say EIO.
UNKNOWN = {errno.ETIMEDOUT, errno.ECONNABORTED, errno.EINTR, errno.EIO}
GONE = {errno.ENOTCONN, errno.ECONNABORTED, errno.EIO}
SLOT_BYTES = 8
LOOK_S = 20  # Until a mount can be looked at in the end.
HUNG_MAX = 10  # It ends with more.


class Waited(Exception):
    pass


def interrupt(_signal, _frame):
    raise Waited


def outcome(error):
    return "refused" if error.errno in REFUSALS else "maybe"


class Client:
    """One process; `number` is its own, `slot` that of its files."""

    def __init__(self, args, slots, slot, number, node):
        self.args, self.slots, self.slot = args, slots, slot
        self.number, self.node = number, node
        self.dir = args.dirs[node]
        self.folder = None
        self.random = random.Random(args.seed * 100003 + number)
        self.count = 0
        self.known = set()  # Files that are never removed, and are there.
        self.out = os.open(f"{args.out}.d/{number}", os.O_WRONLY | os.O_CREAT
                           | os.O_APPEND, 0o644)
        self.now = os.open(f"{args.out}.d/{number}.now",
                           os.O_WRONLY | os.O_CREAT, 0o644)

    def line(self, *words):
        os.write(self.out, (" ".join(map(str, words)) + "\n").encode())

    def note(self, begin, end, result, *what):
        self.line(begin, end, self.number, result, *what)

    def intend(self, begin, *what):
        text = " ".join(map(str, (begin, *what)))
        os.pwrite(self.now, text.ljust(255).encode() + b"\n", 0)

    def call(self, function, *arguments):
        """One call on the mount. The parent sees for how long it has lasted."""
        begin = time.monotonic_ns()
        struct.pack_into("q", self.slots, self.slot * SLOT_BYTES, begin)
        try:
            return function(*arguments)
        except OSError as error:
            if error.errno not in REFUSALS | UNKNOWN | {
                    errno.ENOENT, errno.EEXIST, errno.EAGAIN, errno.EACCES}:
                self.odd(function, error)
            raise
        finally:
            end = time.monotonic_ns()
            struct.pack_into("q", self.slots, self.slot * SLOT_BYTES, 0)
            if end - begin > SLOW_NS:
                self.line("#", "call", begin, end, self.node + 1,
                          function.__name__)

    def odd(self, what, error):
        self.line("#", "odd", self.number, getattr(what, "__name__", what),
                  error)

    def token(self):
        self.count += 1
        return f"{self.number}.{self.count}"

    def open_folder(self):
        """By a descriptor: never what lies below a mount that has gone."""
        if self.folder is not None:
            os.close(self.folder)
            self.folder = None
        try:
            folder = self.call(os.open, self.dir, os.O_PATH | os.O_DIRECTORY)
            try:
                self.call(os.stat, folder)
                self.folder = folder
            finally:
                if self.folder is None:
                    os.close(folder)
        except OSError:
            time.sleep(0.05)  # Until its daemon is started again.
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
            pass  # Of what was written all is known.

    # ---- Values --------------------------------------------------------

    def write(self, what, flags, side, key):
        """`side` is what opening the file does if nothing is written."""
        token = self.token()
        begin = time.monotonic_ns()
        self.intend(begin, what, key, token)
        try:
            fd = self.open(key, os.O_WRONLY | os.O_CREAT | flags)
        except OSError as error:
            if error.errno == errno.ENOENT:
                self.odd(what, error)
            self.note(begin, "-", "refused", what, key, token)
            if outcome(error) != "refused":
                self.note(begin, "-", "maybe", side, key)
            return error
        failure = None
        data = token.encode() + b"\n"
        try:
            if self.call(os.write, fd, data) != len(data):
                self.odd(what, "is not all written")
            end, result = time.monotonic_ns(), "ok"
        except OSError as error:
            end, result, failure = "-", outcome(error), error
        self.note(begin, end, result, what, key, token)
        if (result != "ok" or end - begin > FOLD_NS
                or (side == "touch" and key not in self.known)):
            self.note(begin, end, "maybe", side, key)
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
        self.intend(begin, "read", key)
        try:
            fd = self.open(key, os.O_RDONLY)
        except OSError as error:
            if error.errno == errno.ENOENT:
                self.note(begin, time.monotonic_ns(), "none", "read", key)
                return None
            return error
        failure = None
        try:
            data = self.call(os.read, fd, 1 << 20)
            end = time.monotonic_ns()
            tokens = data.decode(errors="backslashreplace").split()
            if data and not data.endswith(b"\n"):
                tokens.append("torn!")
            self.note(begin, end, "ok", "read", key, *tokens)
            self.known.add(key)
        except OSError as error:
            failure = error
        self.close(fd)
        return failure

    # ---- Names ---------------------------------------------------------

    def change(self, what, function, arguments, other=None):
        """One call that is one operation; `other` is a result that it has."""
        begin = time.monotonic_ns()
        self.intend(begin, *what)
        try:
            made = self.call(function, *arguments)
            self.note(begin, time.monotonic_ns(), "ok", *what)
            return made
        except OSError as error:
            end = time.monotonic_ns()
            if other is not None and error.errno == other[0]:
                self.note(begin, end, other[1], *what)
                return None
            result = outcome(error)
            self.note(begin, "-", result, *what)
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
        is_alone = self.random.randrange(3) > 0
        waits = self.random.randrange(2) == 0
        try:
            fd = self.open(key, os.O_RDWR | os.O_CREAT)
        except OSError as error:
            return error
        failure = self.locked(
            take, fd, ("lock" if is_alone else "share", key),
            (fcntl.LOCK_EX if is_alone else fcntl.LOCK_SH)
            | (0 if waits else fcntl.LOCK_NB))
        self.close(fd)
        return failure

    def locked(self, take, fd, what, flags):
        begin = time.monotonic_ns()
        self.intend(begin, *what)
        try:
            signal.setitimer(signal.ITIMER_REAL, WAIT_S)
            try:
                self.call(take, fd, flags)
            finally:
                signal.setitimer(signal.ITIMER_REAL, 0)
        except Waited:
            # It may have been given before that was known.
            self.note(begin, "-", "maybe", *what)
            self.note(begin, "-", "maybe", "unlock", what[1])
            return None
        except OSError as error:
            if error.errno in (errno.EAGAIN, errno.EACCES):
                self.note(begin, time.monotonic_ns(), "busy", *what)
                return None
            self.note(begin, "-", outcome(error), *what)
            if outcome(error) != "refused":
                self.note(begin, "-", "maybe", "unlock", what[1])
            return error
        self.note(begin, time.monotonic_ns(), "ok", *what)
        time.sleep(self.random.random() * PACE_S)
        unlock = time.monotonic_ns()
        self.intend(unlock, "unlock", what[1])
        try:
            self.call(take, fd, fcntl.LOCK_UN)
            self.note(unlock, time.monotonic_ns(), "ok", "unlock", what[1])
        except OSError as error:
            # Since when it was lost is not known.
            self.note(begin, "-", "maybe", "unlock", what[1])
            return error
        return None

    # ---- All of it -----------------------------------------------------

    def step(self):
        r = self.random
        g = time.monotonic_ns() // GENERATION_NS - r.randrange(GENERATIONS)
        shared, own = f"n{g}.s{r.randrange(2)}", f"n{g}.c{self.slot}"
        is_first = self.slot < len(self.args.dirs)  # Of its mount.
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

    def run(self, is_over):
        while not is_over():
            if self.folder is None and not self.open_folder():
                continue
            error = self.step()
            if error is not None and error.errno in GONE:
                self.open_folder()
            time.sleep(self.random.random() * PACE_S)

    def look(self, keys):
        """All of them once more, in an order of its own."""
        keys = list(keys)
        self.random.shuffle(keys)
        deadline = time.monotonic() + LOOK_S
        while self.folder is None and time.monotonic() < deadline:
            self.open_folder()
        if self.folder is None:
            self.odd("read", "the mount cannot be had")
            return
        failed = 0
        for key in keys:
            error = self.read(key)
            if error is not None:
                self.odd("read", error)
                failed += 1
            if failed == HUNG_MAX:
                break


# ---- The parent ---------------------------------------------------------


class Parent:
    def __init__(self, args):
        self.args = args
        self.n = args.clients or 2 * len(args.dirs)
        self.slots = mmap.mmap(-1, (self.n + len(args.dirs) + 1) * SLOT_BYTES)
        self.pids = {}  # Of a slot: process and client number.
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
            except BaseException as error:  # It must not go on as a parent.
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
        """Ends clients that hang, by far; true if one did."""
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
                self.hung.append(f"there was no end after {self.args.limit} s")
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

    def look(self, keys):
        """Every mount shows every file once more."""
        for i in range(len(self.args.dirs)):
            # As many as are a multiple of the nodes are before it.
            slot = self.n - self.n % len(self.args.dirs) + i
            self.start(slot, lambda c: c.look(keys))
        self.wait()

    # ---- What is known then --------------------------------------------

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

    def spans(self, first, last):
        """(BEGIN, END, NODE) of what OUT.events says, in monotonic time."""
        offset = time.time_ns() - time.monotonic_ns()
        opened, found = {}, []
        try:
            with open(self.args.out + ".events", encoding="utf-8") as file:
                lines = file.read().splitlines()
        except FileNotFoundError:
            lines = []
        for line in lines:
            at, what, *node = line.split()
            node = node[0] if node else ""
            if what == first:
                opened.setdefault(node, int(at) - offset)
            elif what == last and node in opened:
                found.append((opened.pop(node), int(at) - offset, node))
        now = time.monotonic_ns()
        return found + [(at, now, node) for node, at in opened.items()]

    def judge(self, lines):
        """Prints what was found; false if it is not as it should be."""
        pauses = self.spans("pause", "resume")
        lost = self.spans("lost", "back")
        counts, ends, slow, odd = {}, [self.began, self.ended], [], []
        longest, changes = 0, 0
        for line in lines:
            words = line.split()
            if words[:2] == ["#", "call"]:
                begin, end, node = int(words[2]), int(words[3]), words[4]
                took = end - begin - overlap(pauses, begin, end, node)
                took //= 10**6
                longest = max(longest, took)
                if took > self.args.bound:
                    slow.append(f"{took} ms: {words[5]} at node {node}")
            elif words[:2] == ["#", "odd"]:
                odd.append(line)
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
              f"after the begin, {self.killed} clients killed")
        for text in (self.hung + slow + odd)[:40]:
            print(text)
        if gap > self.args.gap:
            print(f"nothing succeeded for {gap} ms")
        if changes == 0:
            print("nothing was changed")
        return not (self.hung or slow or odd or gap > self.args.gap
                    or changes == 0)


def overlap(spans, begin, end, node):
    """How much of these spans of that node is between begin and end."""
    return sum(max(0, min(end, b) - max(begin, a))
               for a, b, n in spans if n == node)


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
    """What a client was about to do, and what it held, when it was killed."""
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
    options.add_argument("out")
    options.add_argument("dirs", nargs="+")
    args = options.parse_args()
    os.mkdir(args.out + ".d")
    parent = Parent(args)
    try:
        parent.load()
        parent.look(files_of(parent.lines()))
        lines = list(parent.lines())
    finally:
        for slot in list(parent.pids):
            parent.end(slot)
    with open(args.out, "w", encoding="utf-8") as out:
        out.writelines(line + "\n" for line in lines
                       if not line.startswith("# call"))
    sys.exit(0 if parent.judge(lines) else 1)


main()
