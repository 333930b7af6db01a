#!/usr/bin/env python3
"""Compares random calls of several processes with those in a local directory.

Usage: differential.py SEED STEPS LOCAL MOUNT... [--reloads]

Each actor is a pair of processes, one in LOCAL and one in a MOUNT. One call runs
at a time, in both. The results must be equal, unless consistency.md promises
another; the comments quote its headings. No step does what the manual leaves open.
"""

import errno
import fcntl
import mmap
import multiprocessing
import os
import random
import subprocess
import sys
import time

NAMES = ("a", "b", "c")
ACTORS = 4
HANDLES_MAX = 10
CALL_SECONDS = 120
SIZES = (0, 1, 9, 100, 4096, 5000, 16384, 40000, (1 << 20) + 777)
SCRIPTS = (
    "echo {word} >{a}", "/bin/echo {word} >{a} 2>&1", "echo {word} >>{a}", "echo {word} | cat >>{a}",
    "echo {word} 1<>{a}", ": >{a}", "true >{a} 2>>{a}", "echo {word} | tee {a}", "cat {b} >{a}",
    "cp {b} {a}", "{{ echo {word}; echo 2; /bin/echo 3; }} >{a}", "exec 7>{a}; echo {word} >>{a}; cat {a}",
    "{{ echo {word} >&2; echo 2; }} >{a} 2>>{a}", "sed -i s/w/v/ {a}", "sort -o {a} {a}", "tac {a}",
    "dd if={b} of={a} bs=4k seek=2 conv=notrunc,sparse status=none", "echo {word} >new && mv new {a}",
)


class Process:
    """The calls that a process makes. The driver numbers its descriptors."""

    def __init__(self):
        self.fds, self.maps = {}, {}

    def serve(self, pipe):
        while True:
            name, *args = pipe.recv()
            try:
                pipe.send((getattr(self, name, None) or getattr(os, name))(*args))
            except OSError as error:
                pipe.send(errno.errorcode[error.errno])

    def open(self, n, name, flags):
        self.fds[n] = os.open(name, flags, 0o644)

    def close(self, n):
        # The locks that a close releases go only "within moments".
        fcntl.flock(self.fds[n], fcntl.LOCK_UN)
        fcntl.lockf(self.fds[n], fcntl.LOCK_UN)
        if n in self.maps:
            self.maps.pop(n).close()
        self.drop(n)

    def drop(self, n):
        os.close(self.fds.pop(n))

    def on(self, n, name, *args):
        return getattr(os, name)(self.fds[n], *args)

    def size(self, n):
        return os.fstat(self.fds[n]).st_size

    def lock(self, n, name, *args):
        getattr(fcntl, name)(self.fds[n], *args)

    def map(self, n, size):
        self.maps[n] = mmap.mmap(self.fds[n], size)

    def load(self, n, size):
        return self.maps[n][:size]

    def store(self, n, offset, data, syncs):
        self.maps[n][offset:offset + len(data)] = data
        if syncs:
            self.maps[n].flush()

    def copy(self, source, target, offset, to):
        with open(source, "rb") as old, open(target, "r+b") as new:
            while done := os.copy_file_range(old.fileno(), new.fileno(), 1 << 30, offset, to):
                offset, to = offset + done, to + done

    def shell(self, program, script):
        result = subprocess.run([program, "-c", script], capture_output=True, check=False)
        return result.returncode, result.stdout

    def get(self, name):
        with open(name, "rb") as file:
            return file.read()

    def attributes(self, name):
        found = os.stat(name)
        return found.st_size, found.st_nlink, found.st_mode


def brief(value):
    text = repr(value)
    return text if len(text) < 160 else f"{text[:90]}...{text[-50:]} ({len(text)} characters)"


class Actor:
    def __init__(self, run, node):
        self.run, self.node = run, node
        self.pipes = [self.start(run.local), self.start(run.roots[node])]
        self.label = f"process {len(run.pids) // 2} on node {node}"

    def start(self, directory):
        ours, theirs = multiprocessing.Pipe()
        if (pid := os.fork()) == 0:
            try:
                os.chdir(directory)
                Process().serve(theirs)
            finally:
                os._exit(1)
        theirs.close()
        self.run.pids.append(pid)
        return ours

    def call(self, *call, promised=None):
        """Returns the mount's result, which must be the local one or else in `promised`."""
        self.run.trace.append(f"{self.label}: {brief(call)}")
        for pipe in self.pipes:
            pipe.send(call)
        assert all(pipe.poll(CALL_SECONDS) for pipe in self.pipes), "the call hangs"
        local, found = (pipe.recv() for pipe in self.pipes)
        expected = [local] if promised is None else promised
        assert found in expected, f"found {brief(found)}, expected {' or '.join(map(brief, expected))}"
        return found


class File:
    """A local file, and the contents that it has had between the steps."""

    def __init__(self, path):
        self.fd = os.open(path, os.O_RDWR)
        self.versions = [self.contents()]
        self.mapped_on = None

    def contents(self):
        return os.pread(self.fd, os.fstat(self.fd).st_size, 0)

    def update(self):
        if (contents := self.contents()) != self.versions[-1]:
            self.versions.append(contents)

    def now(self):
        return len(self.versions) - 1


class Handle:
    def __init__(self, actor, number, file, flags):
        self.actor, self.number, self.file, self.flags = actor, number, file, flags
        self.reads = flags & os.O_ACCMODE != os.O_WRONLY
        self.writes = flags & os.O_ACCMODE != os.O_RDONLY
        self.mapped = 0         # The mapping's length.
        self.offset = 0         # Of the next read.
        self.view = None        # The version that a read-only handle is part-way through.
        self.floor = file.now()  # The oldest version that a first read may return.
        self.has_read = self.may_be_locked = self.spans_reload = False

    def call(self, name, *args, promised=None):
        return self.actor.call(name, self.number, *args, promised=promised)


class Run:
    def __init__(self, seed, local, mounts):
        self.random = random.Random(seed)
        self.mounts = mounts
        self.local, *self.roots = (f"{top}/{seed}-{len(mounts)}" for top in (local, *mounts))
        os.mkdir(self.local)
        os.mkdir(self.roots[0])
        self.pids, self.trace, self.files, self.handles, self.serial = [], [], {}, [], 0
        self.actors = [Actor(self, i % len(mounts)) for i in range(ACTORS)]
        # These hold no locks, which their open and close would release.
        self.visitors = [Actor(self, node) for node in range(len(mounts))]

    def pick(self, *choices):
        return self.random.choice(choices)

    def word(self):
        self.serial += 1
        return f"w{self.serial}" + "x" * self.pick(0, 0, 3, 20, 300, 5000)

    def data(self):
        return self.word().encode() + b"\n"

    def file(self, name):
        path = f"{self.local}/{name}"
        if not os.path.exists(path):
            return None
        ino = os.stat(path).st_ino
        if ino not in self.files:
            self.files[ino] = File(path)
        return self.files[ino]

    @staticmethod
    def may_change(actor, *files):
        """Exceptions: one node at a time can map a file for writing."""
        return all(file is None or file.mapped_on in (None, actor.node) for file in files)

    def open(self, actor, name, flags):
        self.serial += 1
        if actor.call("open", self.serial, name, flags) is not None:
            return None
        h = Handle(actor, self.serial, self.file(name), flags)
        # An fcntl lock belongs to the process, and so covers its later descriptors.
        h.may_be_locked = any(o.may_be_locked for o in self.handles if o.actor is actor and o.file is h.file)
        self.handles.append(h)
        return h

    def forget(self, h):
        self.handles.remove(h)
        if not any(o.file is h.file and o.writes and o.actor.node == h.file.mapped_on for o in self.handles):
            h.file.mapped_on = None

    def await_contents(self, name, file):
        deadline = time.monotonic() + 10
        while time.monotonic() < deadline and Process().get(f"{self.roots[0]}/{name}") != file.contents():
            time.sleep(0.01)

    def note_own_change(self, h, any_file=False):
        """Guarantee 2: what the process has written or locked since an fstat is no longer hidden."""
        for other in self.handles:
            if other.actor is h.actor and (any_file or other.file is h.file):
                other.file.update()
                other.floor = other.file.now()

    # ---- Steps by name ---------------------------------------------------

    def step_open(self, actor, name):
        flags = self.pick(os.O_RDONLY, os.O_RDONLY, os.O_RDWR, os.O_WRONLY, os.O_WRONLY | os.O_APPEND,
                          os.O_RDWR | os.O_CREAT, os.O_RDWR | os.O_CREAT | os.O_EXCL)
        if len(self.handles) < HANDLES_MAX and self.open(actor, name, flags):
            self.pick(*self.visitors).call("attributes", name)

    def step_truncate(self, actor, name):
        """Creating and truncating; truncating beside other writers."""
        old = self.file(name)
        if len(self.handles) >= HANDLES_MAX or (old and old.mapped_on is not None):
            return
        appends = self.pick(0, 0, os.O_APPEND)
        visible = [old.contents()] if old else []
        h = self.open(actor, name, self.pick(os.O_WRONLY, os.O_RDWR) | os.O_CREAT | os.O_TRUNC | appends)
        tail, is_replaced, is_edited = b"", False, False
        for _ in range(self.pick(0, 0, 1, 2, 3) if old else 0):
            other, word = self.pick(*self.visitors), self.word()
            action = self.pick("read", "append", "append", "replace", "edit")
            if action == "read":
                other.call("get", name, promised=[*visible, h.file.contents()])
            elif action == "append":
                other.call("shell", "sh", f"echo {word} >>{name}")
                tail += word.encode() + b"\n"
                visible = [value + word.encode() + b"\n" for value in visible]
            elif action == "replace" and not is_edited and not tail:
                other.call("shell", "sh", f"echo {word} >{name}")
                visible, is_replaced = [], True
            elif action == "edit" and not is_replaced and other.node == actor.node:
                other.call("shell", "sh", self.pick(f"echo {word} 1<>{name}", f"truncate -s 9 {name}"))
                visible, is_edited = [], True
        promised = []
        if self.pick(True, True, False):
            data = self.data()
            h.call("on", "write", data)
            if not is_edited:
                promised = [tail + data if appends else data + tail]
        elif any(o.may_be_locked for o in self.handles if o.actor is actor and o.file is h.file):
            h.call("on", "fsync")
            if is_replaced:  # A later first write would still replace that value.
                self.step_close(h)
        else:
            h.call("drop")
            self.forget(h)
            if any(o.writes for o in self.handles if o.actor is actor and o.file is h.file):
                self.await_contents(name, h.file)  # It is emptied just after the close.
        found = self.pick(*self.visitors).call("get", name, promised=[h.file.contents(), *promised])
        if found != h.file.contents():
            os.ftruncate(h.file.fd, 0)
            os.pwrite(h.file.fd, found, 0)

    def step_map(self, actor, name):
        file = self.file(name)
        if file and file.contents() and len(self.handles) < HANDLES_MAX:
            h = self.open(actor, name, os.O_RDWR)
            h.mapped, file.mapped_on = min(len(file.contents()), 5 * mmap.PAGESIZE), actor.node
            h.call("map", h.mapped)
            h.call("load", h.mapped)

    def step_path(self, actor, name):
        visitor = self.visitors[actor.node]
        other = self.pick(*(n for n in NAMES if n != name))
        if not self.may_change(actor, self.file(other)):
            return
        calls = [("rename", name, other), ("link", name, other), ("unlink", name),
                 ("truncate", name, self.pick(*SIZES))]
        if self.file(name) is not self.file(other):
            script = self.pick(*SCRIPTS).format(a=name, b=other, word=self.word())
            calls += [("copy", other, name, self.pick(*SIZES), self.pick(*SIZES))]
            calls += [("shell", self.pick("sh", "bash"), script)] * 8
        visitor.call(*self.pick(*calls))

    # ---- Steps by handle -------------------------------------------------

    def step_close(self, h):
        h.call("close")
        self.forget(h)

    def step_write(self, h):
        size = len(h.file.contents())
        if not h.writes:
            return
        if h.flags == os.O_WRONLY:
            h.call("on", "pwritev", [self.data()], 0, os.RWF_APPEND)
        elif h.flags & os.O_APPEND:
            h.call("on", "write", self.data())
        else:
            h.call("on", "pwrite", self.data(), self.pick(0, size, self.random.randrange(size + 50)))
        self.note_own_change(h)

    def step_resize(self, h):
        if h.writes:
            h.call("on", *self.pick(("ftruncate", self.pick(*SIZES)), ("posix_fallocate", 0, 1 + self.pick(*SIZES))))

    def step_size(self, h):
        h.call("size")

    def step_read(self, h):
        """Reading a file: a read-only descriptor gets one whole value."""
        versions = h.file.versions
        if not h.reads:
            return
        if h.writes or self.pick(True, False, False):
            h.offset, h.view = 0, None
        at, size = h.offset, self.pick(7, 100, 4096, 65536, len(versions[h.floor]) or 1)
        allowed = [h.file.now()]
        if h.view is not None:
            allowed = [i for i in range(h.view, len(versions))
                       if h.may_be_locked or h.spans_reload or versions[i].startswith(versions[h.view])]
        elif not h.writes and not h.has_read:
            allowed += [i for i in range(h.floor, len(versions)) if len(versions[i]) == size]
        promised = [versions[i][at:at + size] for i in allowed]
        is_lost = h.spans_reload and h.view not in (None, h.file.now())
        found = h.call("on", "pread", size, at, promised=promised + ["ESTALE"] * is_lost)
        if h.view is None and found:
            h.view, h.spans_reload = allowed[promised.index(found)], False
        h.has_read |= bool(found)
        if not found or found == "ESTALE":
            h.offset, h.view = 0, None
        else:
            h.offset += len(found)

    def step_lock(self, h):
        how = self.pick(fcntl.LOCK_UN, fcntl.LOCK_SH | fcntl.LOCK_NB, fcntl.LOCK_EX | fcntl.LOCK_NB)
        call = self.pick(("flock", how), ("lockf", how, self.pick(0, 1, 5), self.pick(0, 3)))
        if h.call("lock", *call) is None and how != fcntl.LOCK_UN:
            h.view = None
            self.note_own_change(h, any_file=True)
            for other in self.handles:
                other.may_be_locked |= other.actor is h.actor and other.file is h.file

    def step_store(self, h):
        size = min(h.mapped, len(h.file.contents()))
        if size > 0:
            h.call("load", size)
            at = self.random.randrange(size)
            h.call("store", at, self.data()[:size - at], len(self.mounts) > 1 or self.pick(True, False))

    # ---- The run ---------------------------------------------------------

    def reload(self):
        node = self.random.randrange(len(self.mounts))
        self.trace.append(f"node {node} reloads")
        subprocess.run([os.environ["HUFFCTL"], "reload", "--mount", self.mounts[node]], check=True,
                       capture_output=True)
        for h in self.handles:
            h.spans_reload |= h.actor.node == node

    def step(self):
        by_name = {self.step_open: 10, self.step_truncate: 6, self.step_map: 2, self.step_path: 12}
        by_handle = {self.step_close: 12, self.step_write: 12, self.step_resize: 3, self.step_size: 6,
                     self.step_read: 16, self.step_lock: 6, self.step_store: 15}
        weights = by_name | (by_handle if self.handles else {})
        step = self.random.choices(list(weights), list(weights.values()))[0]
        actor, name = self.pick(*self.actors), self.pick(*NAMES)
        if step in by_name and self.may_change(actor, self.file(name)):
            step(actor, name)
        elif step in by_handle and self.may_change((h := self.pick(*self.handles)).actor, h.file):
            step(h)
        for file in {h.file for h in self.handles} | set(map(self.file, NAMES)) - {None}:
            file.update()
        if self.pick(True, False, False):
            self.pick(*self.visitors).call(self.pick("get", "get", "attributes"), name)


def main():
    seed, steps, local, *mounts = (argument for argument in sys.argv[1:] if argument != "--reloads")
    run = Run(int(seed), local, mounts)
    try:
        for i in range(1, int(steps) + 1):
            run.step()
            if "--reloads" in sys.argv and i % 100 == 0:
                run.reload()
    except (AssertionError, EOFError) as error:
        sys.exit("\n".join([*run.trace[-25:], f"seed {seed}, call {len(run.trace)}: {error!s:.900}"]))
    finally:
        for pid in run.pids:
            os.kill(pid, 9)
            os.waitpid(pid, 0)
    print(f"{len(run.trace)} calls")


main()
