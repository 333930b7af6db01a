"""The systems under test. Each runs one server on each of the three machines.

A subclass of System implements start_server(machine). For the rows that kill the leader,
it also implements write_once(), which returns when a write at the follower has
succeeded, and transfer_leadership(machine).
"""

import json
import os
import re
import secrets
import signal
import socket
import statistics
import struct
import subprocess
import time

from network import MACHINES, address, on
from processes import Failure, run, spawn, wait_for

VALUE_LEN = 100


class System:
    leader, follower = 1, 2

    def __init__(self, title, directory):
        self.title = title
        self.directory = directory
        self.servers = {}
        self.prefixes = {}  # {machine: the command that runs its servers}

    def start(self):
        self.directory.mkdir()
        for machine in MACHINES:
            self.start_server(machine)

    def kill_server(self, machine):
        self.servers[machine].kill()
        self.servers[machine].wait()

    def spawn_on(self, machine, *command, **options):
        command = [*self.prefixes.get(machine, []), *command]
        with on(machine):
            return spawn(self.directory / f"{machine}.log", *command, **options)

    def find_roles(self):
        """Waits for all servers, sets `leader` and `follower`, and returns the term."""
        return None

    def check(self):
        """Checks the writes that no row can read back."""

    def set_leader(self, leader):
        self.leader = leader
        self.follower = leader % len(MACHINES) + 1


class FileSystem(System):
    def mount(self, machine):
        return self.directory / f"mount{machine}"

    def read(self, machine, name):
        return (self.mount(machine) / name).read_bytes()

    def list_everywhere(self, directories):
        """Makes the files known to each kernel, where that can add to the cost of a change."""


class Huffleraft(FileSystem):
    """Nodes as `huffctl init` and `join` set them up: with TLS, inotify and a keeper."""

    def __init__(self, title, directory, port, command):
        super().__init__(title, directory)
        self.port = port
        self.command = command
        self.token = secrets.token_hex(32)

    def daemon_pid(self, machine):
        return int((self.directory / f"data{machine}/LOCK").read_text())

    def kill_server(self, machine):
        """The keeper is stopped first, or it would start another daemon."""
        self.servers[machine].send_signal(signal.SIGSTOP)
        os.kill(self.daemon_pid(machine), signal.SIGKILL)
        super().kill_server(machine)

    def list_everywhere(self, directories):
        for machine in MACHINES:
            run("ls", "-l", *(self.mount(machine) / name for name in directories))

    def start_server(self, machine):
        mount = self.mount(machine)
        data = self.directory / f"data{machine}"
        token = self.directory / f"token{machine}"
        if machine in self.servers:
            run("umount", "--lazy", mount)
            first_start = []
        else:
            mount.mkdir()
            token.touch(0o600)
            token.write_text(self.token)
            join = ["--join", f"{address(1)}:{self.port}"]
            first_start = ["--bootstrap"] if machine == 1 else join
        self.servers[machine] = self.spawn_on(
            machine, *self.command, "-f", "--keep-mount", "--inotify",
            "--cluster-token-file", token, "--data-dir", data,
            "--listen", f"{address(machine)}:{self.port}", *first_start, mount,
        )
        wait_for(f"{mount} to be healthy", lambda: self.is_healthy(machine))

    def is_healthy(self, machine):
        if self.servers[machine].poll() is not None:
            # Not a Failure, which wait_for() would retry.
            log = (self.directory / f"{machine}.log").read_text()
            raise SystemExit(f"{log}{self.command[0]} has exited")
        return (self.mount(machine) / ".health").read_text() == "ok\n"

    def status(self, machine):
        text = (self.mount(machine) / ".status").read_text()
        return dict(re.findall(r"^(\S+): (.*)", text, re.MULTILINE))

    def settled_term(self):
        nodes = [self.status(machine) for machine in MACHINES]
        states = [node["state"] for node in nodes]
        if sorted(states) != ["follower", "follower", "leader"]:
            return None
        if any(node["quorum"] != "yes, 3 of 3 voters reachable" for node in nodes):
            return None
        self.set_leader(states.index("leader") + 1)
        return nodes[self.leader - 1]["term"]

    def find_roles(self):
        return wait_for(f"a leader of {self.title}", self.settled_term)

    def write_once(self):
        (self.mount(self.follower) / "failover").write_text("value")

    def transfer_leadership(self, machine):
        (self.mount(machine) / ".leader").write_text(self.status(machine)["id"])


class Library(System):
    """Three programs that embed a node, with TLS. Each is its own client: bench_library.c."""

    OPERATIONS = ("read", "overwrite", "mix")

    def __init__(self, title, directory, port, program):
        super().__init__(title, directory)
        self.port = port
        self.program = program

    def start_server(self, machine):
        token = self.directory / "token"
        if machine == 1:
            token.touch(0o600)
            token.write_text(secrets.token_hex(32))
        join = [] if machine == 1 else [f"{address(1)}:{self.port}"]
        self.servers[machine] = self.spawn_on(
            machine, self.program, self.directory / f"data{machine}", token,
            f"{address(machine)}:{self.port}", *join,
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True,
        )
        self.ask(machine, "status")  # Answered once the node is ready.

    def ask(self, machine, *request):
        server = self.servers[machine]
        print(*request, file=server.stdin, flush=True)
        if not (answer := server.stdout.readline()):
            log = (self.directory / f"{machine}.log").read_text()
            raise SystemExit(f"{log}{self.program} has exited")
        return answer.split()

    def settled_term(self):
        states, terms, reachable = zip(*(self.ask(machine, "status") for machine in MACHINES))
        if sorted(states) != ["follower", "follower", "leader"] or set(reachable) != {"3"}:
            return None
        self.set_leader(states.index("leader") + 1)
        return terms[self.leader - 1]

    def find_roles(self):
        return wait_for(f"a leader of {self.title}", self.settled_term)

    def read(self, machine, key):
        return self.ask(machine, "get", key)[0].encode()


class Gluster(FileSystem):
    """A replica 3 volume with default options. It has no leader."""

    PROGRAMS = ("glusterd", "gluster", "glusterfs")
    # Each glusterd gets its own, in a mount namespace.
    STATE = ("/var/lib/glusterd", "/var/log/glusterfs", "/run")

    def start_server(self, machine):
        # A client recognises its local brick, which it prefers, by the host name.
        setup = f"hostname {address(machine)} && "
        for path in self.STATE:
            (self.directory / f"root{machine}{path}").mkdir(parents=True)
            setup += f'mount -n --bind "$0{path}" {path} && '
        self.servers[machine] = self.spawn_on(
            machine, "unshare", "--mount", "--uts", "sh", "-c",
            setup + "mkdir /run/gluster && exec glusterd --no-daemon",
            self.directory / f"root{machine}",
        )
        socket_file = self.directory / f"root{machine}/run/glusterd.socket"
        wait_for("glusterd", socket_file.exists)

    def gluster(self, *arguments):
        enter = ["nsenter", "--mount", "--net", "--target", self.servers[1].pid]
        return run(*enter, "gluster", "--mode=script", *arguments)

    def start(self):
        super().start()
        for machine in MACHINES[1:]:
            wait_for("a GlusterFS peer", lambda: self.gluster("peer", "probe", address(machine)))
        bricks = [f"{address(m)}:{self.directory}/brick{m}" for m in MACHINES]
        wait_for(
            "a GlusterFS volume",
            lambda: self.gluster("volume", "create", "bench", "replica", 3, *bricks, "force"),
        )
        self.gluster("volume", "start", "bench")
        for machine in (self.leader, self.follower):
            self.mount(machine).mkdir()
            self.spawn_on(
                machine, "nsenter", "--uts", "--target", self.servers[machine].pid,
                "glusterfs", "--no-daemon", "--log-file=/dev/stderr",
                f"--volfile-server={address(machine)}", "--volfile-id=bench", self.mount(machine),
            )
            wait_for("a GlusterFS mount", lambda: self.reaches_all_bricks(machine))

    def reaches_all_bricks(self, machine):
        """With a brick missing, the volume would work, and be too fast."""
        state = self.mount(machine) / ".meta/graphs/active/bench-replicate-0/private"
        return len(re.findall(r"child_up\[\d\] ?= ?1", state.read_text())) == len(MACHINES)

    def find_roles(self):
        wait_for("all GlusterFS bricks", lambda: self.reaches_all_bricks(self.follower))


class Etcd(System):
    """Three members with TLS between them. h2load calls its local member over plain gRPC."""

    PROGRAMS = ("etcd", "etcdctl", "h2load")
    KEY = b"key"
    VALUE = KEY.ljust(VALUE_LEN, b"v")
    # The counterparts of bench_mount's operations.
    METHODS = {
        "read": ["Range"],
        "overwrite": ["Put"],
        "write": ["Put"],
        "mix": ["Put"] + 9 * ["Range"],
    }

    def url(self, machine):
        return f"http://{address(machine)}:2379"

    def peer_url(self, machine):
        return f"https://{address(machine)}:2380"

    def start_server(self, machine):
        self.servers[machine] = self.spawn_on(
            machine, "etcd", "--name", machine, "--data-dir", self.directory / f"data{machine}",
            "--listen-client-urls", self.url(machine),
            "--advertise-client-urls", self.url(machine),
            "--peer-auto-tls", "--listen-peer-urls", self.peer_url(machine),
            "--initial-advertise-peer-urls", self.peer_url(machine),
            "--initial-cluster", ",".join(f"{m}={self.peer_url(m)}" for m in MACHINES),
        )

    def start(self):
        super().start()
        self.find_roles()
        self.write_once()
        self.revision_min = self.revision()

    def etcdctl(self, *arguments):
        endpoints = ",".join(self.url(machine) for machine in MACHINES)
        with on(1):
            return run("etcdctl", "--endpoints", endpoints, *arguments)

    def statuses(self):
        text = self.etcdctl("-w", "json", "endpoint", "status")
        return [member["Status"] for member in json.loads(text)]

    def transfer_leadership(self, machine):
        self.etcdctl("move-leader", f"{self.statuses()[machine - 1]['header']['member_id']:x}")

    def revision(self):
        return max(member["header"]["revision"] for member in self.statuses())

    def settled_term(self):
        members = self.statuses()
        ids = [member["header"]["member_id"] for member in members]
        leaders = {member.get("leader") for member in members}
        if len(leaders) != 1 or None in leaders:
            return None
        self.set_leader(ids.index(leaders.pop()) + 1)
        return members[self.leader - 1]["raftTerm"]

    def find_roles(self):
        return wait_for("a leader of etcd", self.settled_term)

    def h2load(self, machine, operation, *options):
        """Returns the bytes in all answers, and the duration of each call."""
        # h2load sends the same message to every method. Field 2 is the value of
        # a Put, and the end of a Range, which then covers only KEY. A Range is
        # linearizable unless the message says otherwise.
        message = bytes([1 << 3 | 2, len(self.KEY)]) + self.KEY
        if operation != "read":
            message += bytes([2 << 3 | 2, len(self.VALUE)]) + self.VALUE
        body, log = self.directory / "body", self.directory / "durations"
        body.write_bytes(struct.pack(">BI", 0, len(message)) + message)
        log.write_text("")
        urls = [f"{self.url(machine)}/etcdserverpb.KV/{m}" for m in self.METHODS[operation]]
        with on(machine):
            output = run(
                "h2load", "-H", "content-type: application/grpc",
                "--data", body, "--log-file", log, *options, *urls,
            )
        durations = [int(line.split()[2]) / 1e6 for line in log.read_text().splitlines()]
        return int(re.search(r"\((\d+)\) data", output)[1]), durations

    def repeat(self, machine, operation, milliseconds, clients):
        """Returns the calls per second and their median duration."""
        data_len, durations = self.h2load(
            machine, operation, "--clients", clients, "--duration", f"{milliseconds}ms"
        )
        # A failed call also has HTTP status 200, but it has no data.
        methods = self.METHODS[operation]
        reads = len(durations) * methods.count("Range") // len(methods)
        self.revision_min += len(durations) * methods.count("Put") // len(methods)
        if len(durations) < 2 and milliseconds < 10000:  # The first call also opens its connection.
            return self.repeat(machine, operation, 2 * milliseconds, clients)
        if not data_len or data_len < reads * VALUE_LEN:
            raise Failure(f"etcd: calls have failed in {operation}")
        return clients / statistics.mean(durations), statistics.median_low(durations)

    def check(self):
        if (revision := self.revision()) < self.revision_min:
            raise Failure("etcd: writes have failed")
        self.revision_min = revision

    def write_once(self):
        """Retries, because a call that went to a dead leader hangs for seconds."""
        retry = ["--requests", 1, "--connection-inactivity-timeout", "50ms"]
        while self.h2load(self.follower, "overwrite", *retry)[0] == 0:
            time.sleep(0.005)


class Floor(System):
    """Three bare processes that exchange and sync one record: bench_floor.c."""

    def __init__(self, title, directory, program):
        super().__init__(title, directory)
        self.program = program
        self.connections = []

    def start_server(self, machine):
        if machine == self.leader:
            return
        with on(machine), socket.create_server((address(machine), 0)) as listener:
            with on(self.leader):
                near = socket.create_connection(listener.getsockname())
            far = listener.accept()[0]
        for end in (near, far):
            end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.connections.append(near.detach())
        with far:
            log = self.directory / f"log{machine}"
            self.spawn_on(machine, self.program, log, far.fileno(), pass_fds=[far.fileno()])

    def repeat(self, milliseconds):
        """Returns the median duration of a write."""
        command = [self.program, self.directory / "log1", *self.connections, milliseconds]
        prefix = self.prefixes.get(self.leader, [])
        return float(run(*prefix, *command, pass_fds=self.connections)) / 1000
