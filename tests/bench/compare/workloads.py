"""The profiles, the rows of their tables, and the work that each one measures."""

import random
import statistics
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple

from network import MACHINES, on
from processes import Failure, run, timed, wait_for
from systems import VALUE_LEN, Etcd, FileSystem, Floor, Huffleraft, Library

SLOW_SYNC_MS = 5
LISTED_FILES = 100
TAR_FILES = 20
IMPORTED_FILES = 1000
REPOSITORY_FILES = 200
SLICE_MS = 20
SLICE_WRITES = 5  # A slice on a slow disk or network has time for about this many.
MEAN_SLICES = 4  # A mean needs a longer slice than a median.
THREAD_MS = 5  # Starting and ending many threads must not dominate a slice.
REST_S = 1.1  # Longer than a read lease, and than GlusterFS's cache timeouts.


def value(count):
    """Returns what bench_mount writes in its operation number `count`."""
    return b"%0*d" % (VALUE_LEN, count)


def create(path):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(value(0))


def expect(what, actual, expected):
    if actual != expected:
        raise Failure(f"{what}: got {actual!r:.200}, not {expected!r:.200}")


def slow_disk(settings):
    """Returns the command that runs a server on a slow disk."""
    return [settings.programs / "slow_disk", SLOW_SYNC_MS]


def slice_ms(settings):
    profile = settings.profile
    return max(SLICE_MS, SLICE_WRITES * (profile.round_trip_ms + profile.slow_disks * SLOW_SYNC_MS))


class Workload:
    """One row. main.py calls prepare() for each system that it applies to, then
    measure() in turns, and then check()."""

    threads = 1  # With more, the table shows operations per second.
    turns_factor = 1  # Multiplies the least number of turns, for a row whose turns vary much.

    def __init__(self, name, title):
        self.name = name
        self.title = title
        self.written = {}  # {system: (path in the mount, contents)}

    def applies_to(self, system):
        return isinstance(system, FileSystem)

    def prepare(self, system, settings):
        pass

    def measure(self, system, settings, turn):
        """Returns the seconds that one operation takes."""
        raise NotImplementedError

    def check(self, system):
        """Checks that the last write has reached both the leader and the follower."""
        if system in self.written:
            name, contents = self.written[system]
            for machine in (system.leader, system.follower):
                wait_for(
                    f"the last write of {name} to reach machine {machine} of {system.title}",
                    lambda: system.read(machine, name) == contents,
                )


class Loop(Workload):
    """Repeats an operation of bench_mount, or its counterpart in etcd or the library, for one slice."""

    def __init__(self, name, title, operation, path=None, threads=1):
        super().__init__(name, title)
        self.operation = operation
        self.threads = threads
        # The kernel serialises changes within a directory.
        separate = [f"{name}/{thread}/key" for thread in range(threads)]
        self.paths = separate if threads > 1 else [path or name]
        # The median of a mix would ignore its writes.
        self.takes_mean = threads > 1 or operation == "mix"

    def slice_ms(self, settings):
        slices = MEAN_SLICES if self.takes_mean else 1
        return max(slices * slice_ms(settings), THREAD_MS * self.threads)

    def applies_to(self, system):
        if isinstance(system, Etcd):
            return self.operation in Etcd.METHODS
        if isinstance(system, Library):
            return self.operation in Library.OPERATIONS
        return super().applies_to(system)

    def machine(self, system):
        return system.follower

    def prepare(self, system, settings):
        if isinstance(system, FileSystem):
            for path in self.paths:
                create(system.mount(self.machine(system)) / path)
            system.list_everywhere({Path(path).parent for path in self.paths})
        elif isinstance(system, Library):
            system.ask(self.machine(system), "overwrite", 1, *self.paths)

    def measure(self, system, settings, turn):
        if isinstance(system, Etcd):
            machine, length = self.machine(system), self.slice_ms(settings)
            rate, median = system.repeat(machine, self.operation, length, self.threads)
        else:
            rate, median = self.repeat(system, settings, self.paths)
        return 1 / rate if self.takes_mean else median

    def repeat(self, system, settings, paths):
        """Returns the operations per second and their median duration."""
        if len(paths) == 1:  # The lease may have ended during the other systems' turns.
            self.repeat_for(1, system, settings, paths)
        return self.repeat_for(self.slice_ms(settings), system, settings, paths)

    def repeat_for(self, milliseconds, system, settings, paths):
        machine, request = self.machine(system), [self.operation, milliseconds]
        if isinstance(system, Library):
            answer = system.ask(machine, *request, *paths)
        else:
            files = (system.mount(machine) / path for path in paths)
            answer = run(settings.programs / "bench_mount", *request, *files).split()
        count, rate, median_ms, *_ = answer
        last = int(count) - 1
        if self.operation == "create":
            self.written[system] = f"{paths[0]}-{last}", value(last)
        elif self.operation in ("overwrite", "replace", "save", "write") and self.threads == 1:
            self.written[system] = paths[0], value(last)
        return float(rate), float(median_ms) / 1000


class Create(Loop):
    def measure(self, system, settings, turn):
        prefix = f"{self.paths[0]}-{turn}"
        self.repeat_for(1, system, settings, [f"{prefix}-first"])
        return self.repeat_for(self.slice_ms(settings), system, settings, [prefix])[1]


class LeaderWrite(Loop):
    def applies_to(self, system):
        return isinstance(system, (Huffleraft, Etcd, Floor))

    def machine(self, system):
        return system.leader

    def measure(self, system, settings, turn):
        if isinstance(system, Floor):
            return system.repeat(self.slice_ms(settings))
        return super().measure(system, settings, turn)


class ReadDuringWrites(Loop):
    """Reads while a follower on another machine overwrites another file."""

    turns_factor = 4

    def __init__(self, name, title, at_leader):
        super().__init__(name, title, "read")
        self.at_leader = at_leader
        self.takes_mean = True  # The median would ignore the reads that a write delays.

    def applies_to(self, system):
        return isinstance(system, Huffleraft)

    def machine(self, system):
        (third,) = set(MACHINES) - {system.leader, system.follower}
        return system.leader if self.at_leader else third

    def measure(self, system, settings, turn):
        # The writer begins a little earlier than the reader, and ends later.
        length = self.slice_ms(settings) + 2 * slice_ms(settings)
        command = [settings.programs / "bench_mount", "overwrite", length]
        with ThreadPoolExecutor(1) as pool:
            writer = pool.submit(run, *command, system.mount(system.follower) / "busy")
            time.sleep(slice_ms(settings) / 2000)
            seconds = super().measure(system, settings, turn)
            writer.result()
        return seconds


class Latency(Loop):
    """Shows the time of one operation while several threads repeat it on one file."""

    def __init__(self, name, title, operation, threads):
        super().__init__(name, title, operation)
        self.paths *= threads


class MonitoredOverwrite(Loop):
    """Overwrites while each of the other machines reads once a second."""

    def __init__(self, name, title):
        super().__init__(name, title, "overwrite")

    def applies_to(self, system):
        return isinstance(system, Huffleraft)

    def slice_ms(self, settings):
        return 1000

    def prepare(self, system, settings):
        super().prepare(system, settings)
        create(system.mount(system.follower) / "monitored")

    def measure(self, system, settings, turn):
        def read(machine, delay_s):
            time.sleep(delay_s)
            expect("a read", (system.mount(machine) / "monitored").read_bytes(), value(0))

        with ThreadPoolExecutor() as pool:
            reads = pool.map(read, set(MACHINES) - {system.follower}, (0.1, 0.6))
            rate, _ = self.repeat(system, settings, self.paths)
            list(reads)
        return 1 / rate  # The median would ignore the writes that a read delays.


class SlowLeader(Loop):
    """Restarts the leader on a slow disk. It stays there, so no other row may follow."""

    def applies_to(self, system):
        return isinstance(system, (Huffleraft, Etcd))

    def prepare(self, system, settings):
        machine = system.leader
        system.kill_server(machine)
        system.prefixes[machine] = slow_disk(settings)
        system.start_server(machine)

        def leads():
            system.find_roles()
            return system.leader == machine or system.transfer_leadership(machine)

        wait_for(f"the slow machine to lead {system.title}", leads)
        super().prepare(system, settings)


class Command(Workload):
    """Times a program, with its start. Without a round-trip time it is repeated
    for a slice. With one it runs once after a rest, as if a person typed it."""

    def __init__(self, name, title):
        super().__init__(name, title)
        self.rested_at = {}

    def measure(self, system, settings, turn):
        path = system.mount(system.follower) / self.name
        if settings.profile.round_trip_ms > 0:
            time.sleep(max(0, self.rested_at.get(system, 0) - time.monotonic()))
            seconds = self.run_once(path)
            self.rested_at[system] = time.monotonic() + REST_S
            return seconds
        self.run_once(path)
        times = []
        while sum(times) < SLICE_MS / 1000:
            times.append(self.run_once(path))
        return statistics.median(times)


class Cat(Command):
    def applies_to(self, system):
        return isinstance(system, (FileSystem, Etcd))

    def prepare(self, system, settings):
        if isinstance(system, FileSystem):
            create(system.mount(system.follower) / self.name / "b/c/key")

    def measure(self, system, settings, turn):
        if isinstance(system, Etcd):
            return system.repeat(system.follower, "read", slice_ms(settings), 1)[1]
        return super().measure(system, settings, turn)

    def run_once(self, path):
        seconds, output = timed("cat", path / "b/c/key")
        expect("cat", output, value(0).decode())
        return seconds


class Tool(Workload):
    """Times put or get of huffctl and of etcdctl, with the program's start."""

    def applies_to(self, system):
        return isinstance(system, (Huffleraft, Etcd))

    def call(self, system, settings, verb, *arguments):
        if isinstance(system, Etcd):
            command = ["etcdctl", "--endpoints", system.url(system.follower), verb, self.name]
        else:
            command = [settings.huffctl, verb, system.mount(system.follower) / self.name]
        with on(system.follower):
            return timed(*command, *arguments)

    def measure(self, system, settings, turn):
        text = value(turn).decode()
        put_seconds, _ = self.call(system, settings, "put", text)
        get_seconds, output = self.call(system, settings, "get")
        expect("get", output.split()[-1:], [text])
        return put_seconds if self.name == "put" else get_seconds


class List(Command):
    def fill(self, system, name):
        directory = system.mount(system.leader) / name
        directory.mkdir()
        for number in range(LISTED_FILES):
            (directory / f"file-{number}").write_bytes(value(0))

    def prepare(self, system, settings):
        self.fill(system, self.name)

    def run_once(self, path):
        seconds, output = timed("ls", "-l", path)
        sizes = [line.split()[4] for line in output.splitlines()[1:]]
        expect(f"files listed in {path}", sizes.count(str(VALUE_LEN)), LISTED_FILES)
        return seconds


class FirstList(List):
    """Lists a directory that another machine has just written, once."""

    turns_factor = 3

    def prepare(self, system, settings):
        pass

    def measure(self, system, settings, turn):
        self.fill(system, f"{self.name}{turn}")
        return self.run_once(system.mount(system.follower) / f"{self.name}{turn}")


def tree(files):
    """Returns the names and contents of files of 100 to 8,000 bytes, 20 to a directory."""
    generator = random.Random(1)
    return [
        (f"d{number // 20}/f{number}", generator.randbytes(generator.randrange(100, 8000)))
        for number in range(files)
    ]


def write_tree(directory, files):
    for name, contents in tree(files):
        (directory / name).parent.mkdir(parents=True, exist_ok=True)
        (directory / name).write_bytes(contents)


class Tar(Workload):
    files = TAR_FILES
    turns_factor = 2

    def prepare(self, system, settings):
        source = system.directory / self.name
        write_tree(source, self.files)
        run("tar", "-c", "-f", f"{source}.tar", "-C", source, ".")

    def command(self, settings, source, target):
        return ["tar", "-x", "-f", f"{source}.tar", "-C", target]

    def measure(self, system, settings, turn):
        target = system.mount(system.follower) / f"{self.name}{turn}"
        target.mkdir()
        system.list_everywhere([target.name])
        name, contents = tree(self.files)[-1]
        self.written[system] = f"{target.name}/{name}", contents
        return timed(*self.command(settings, system.directory / self.name, target))[0]


class Import(Tar):
    files = IMPORTED_FILES

    def applies_to(self, system):
        return isinstance(system, Huffleraft)

    def command(self, settings, source, target):
        return [settings.huffctl, "import", source, target]


class GitStatus(Command):
    def prepare(self, system, settings):
        # Committing on the local disk is faster, and leaves the objects in one pack.
        source = system.directory / "repository"
        write_tree(source, REPOSITORY_FILES)
        git = ["git", "-C", source, "-c", "user.name=bench", "-c", "user.email="]
        for step in ("init --template=", "add .", "commit -m files", "gc"):
            run(*git, *step.split())
        create(source / "untracked")
        # git reads files again that are no older than its index.
        run("find", source, "-exec", "touch", "-d", "1 hour ago", "{}", "+")
        run("cp", "-R", "--preserve=timestamps", source, system.mount(system.follower) / self.name)

    def run_once(self, path):
        seconds, output = timed("git", "-C", path, "status", "--porcelain")
        expect("git status", output, "?? untracked\n")
        return seconds


class Failover(Workload):
    """Kills the leader's process, and times the next write at a follower."""

    def applies_to(self, system):
        return isinstance(system, (Huffleraft, Etcd))

    def measure(self, system, settings, turn):
        system.write_once()
        time.sleep(random.uniform(0.1, 0.2))  # Vary the phase of the heartbeats.
        term = system.find_roles()
        killed = system.leader
        begin = time.perf_counter()
        system.kill_server(killed)
        system.write_once()
        seconds = time.perf_counter() - begin
        system.start_server(killed)
        expect("a new term after the kill", system.find_roles() != term, True)
        return seconds


class Profile(NamedTuple):
    """The conditions for one table. Each profile has its own servers."""

    title: str
    slow_disks: bool
    round_trip_ms: int
    groups: list  # Each is a row, or a list of rows that take turns with each other.

    def rows(self):
        return [row for group in self.row_groups() for row in group]

    def row_groups(self):
        return [group if isinstance(group, list) else [group] for group in self.groups]


READ = Loop("read", "Open, read, close", "read")
CAT = Cat("cat", "`cat a/b/c/key`")
LIST = List("ls", f"`ls -l` of {LISTED_FILES} files")
MIX = Loop("mix", "90 % reads, 10 % overwrites", "mix")
OVERWRITE = Loop("overwrite", "Overwrite", "overwrite")
DEEP = Loop("overwrite-deep", "Overwrite `a/b/key`", "overwrite", path="a/b/key")
REPLACE = Loop("replace", "Replace by rename", "replace")
SAVE = Loop("save", "Replace by rename, with `fsync`", "save")
BUSY_READS = [
    ReadDuringWrites("read-busy", "Read during another node's writes", at_leader=False),
    ReadDuringWrites("read-busy-leader", "The same at the leader", at_leader=True),
]
WRITERS = [
    Loop(f"overwrite-{n}", f"Overwrite, {n} threads", "overwrite", threads=n) for n in (8, 64)
]
WRITE = LeaderWrite("write", "Write to an open file at the leader", "write")
TAR = Tar("tar", f"`tar x` of {TAR_FILES} files")
IMPORT = Import("import", f"`huffctl import` of {IMPORTED_FILES:,} files")

PROFILES = {
    "fast": Profile("Fast disk and network", False, 0, [
        [READ, Loop("read-deep", "The same at depth 6", "read", path="a/b/c/d/e/f/key")],
        Loop("read-8", "Open, read, close, 8 threads", "read", threads=8),
        LIST,
        FirstList("ls-first", "The same, for the first time"),
        GitStatus("git", f"`git status` of {REPOSITORY_FILES} files"),
        *BUSY_READS,
        MIX,
        [OVERWRITE, DEEP, Create("create", "Create", "create"), REPLACE, SAVE],
        *WRITERS,
        WRITE,
        Loop("lock", "`flock` and unlock", "lock"),
        TAR,
        IMPORT,
        [Tool("put", "`huffctl put`, `etcdctl put`"), Tool("get", "`huffctl get`, `etcdctl get`")],
        Loop("stat", "`stat`", "stat"),
        Loop("append", "Append", "append"),
        Loop("big", "Overwrite with 1 MiB", "big"),
        Loop("read-64", "Open, read, close, 64 threads", "read", threads=64),
        Failover("failover", "Leader killed to next write"),
        SlowLeader("slow-leader", f"Overwrite, {SLOW_SYNC_MS} ms sync at the leader", "overwrite"),
    ]),
    "slow": Profile(f"{SLOW_SYNC_MS} ms sync, 1 ms round trip", True, 1, [
        READ, CAT, LIST, *BUSY_READS, MIX, [OVERWRITE, DEEP, REPLACE, SAVE], *WRITERS, WRITE, TAR, IMPORT,
    ]),
    "distant": Profile("Fast disk, 20 ms round trip", False, 20, [
        CAT,
        LIST,
        Loop("stat-1", "`stat`", "stat"),
        Latency("stat-8", "`stat`, in each of 8 threads", "stat", threads=8),
        *BUSY_READS,
        [OVERWRITE, DEEP, SAVE],
        MonitoredOverwrite("overwrite-monitored", "Overwrite, other nodes read once a second"),
    ]),
}
# Measured only on request. In the reads during writes, two copies of one build can differ by 12 %.
EXTRA_ROWS = ["stat", "append", "big", "read-64", "read-busy", "read-busy-leader"]
