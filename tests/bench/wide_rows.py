"""The rows of run_wide.sh. A row's work is a script for bash, or a function of a Library.

A script runs in an empty local directory. $M is a follower's mount, and $D an empty
directory in it, which the leader has at $REMOTE. $SOURCE is a local tree of $N files, and
$TREE its copy in the mount. Programs that `before` starts run until the work has ended.
"""

import ctypes
import os
import shutil
from ctypes import byref, c_char_p, c_int, c_size_t, c_uint64, c_void_p
from typing import NamedTuple

FUNCTIONS = """
repeat() { for ((i = 0; i < $1; i++)); do eval "$2"; done; }
await() { until [ -s "$1" ]; do read -rt 0.05 <><(:) || :; done; }
mark() { cat "$M/.revision" >mark; }
edit() { mark; echo "$RANDOM" >"$TREE/0/0"; }
edit_often() { mark; repeat $((N / 10)) 'echo $i >"$D/key"'; }
watch() { huffctl watch "$D/idle" -- sh -c "echo >ready$1" & }
deploy() { huffctl deploy run --once "$TREE" "$PWD/copy"; }
mirror() {
    echo "$TREE" >"$BIN/sshd.${D##*/}"
    huffleraft-mirror follow "${D##*/}" copy -- sh -c 'echo >done' &
}
"""


class Row(NamedTuple):
    title: str
    work: object
    before: str = ""
    is_linear: bool = False  # The work grows with N.


def linear(title, work, before=""):
    return Row(title, work, before, is_linear=True)


def ten_times(title, work, before=""):
    return Row(f"10 times {title}", f"repeat 10 '{work}'", before)


class Config(ctypes.Structure):
    _fields_ = [*((name, c_char_p) for name in ("data_dir", "name", "listen", "advertise")),
                ("bootstrap", c_int), ("defaults", ctypes.c_char * 256)]


class Step(ctypes.Structure):
    _fields_ = [("op", c_int), ("ephemeral", c_int), ("key", c_char_p), ("value", c_char_p),
                ("len", c_size_t), ("revision", c_uint64), ("ttl_ms", c_uint64)]


class Entry(ctypes.Structure):
    _fields_ = [("next", c_void_p), ("revision", c_uint64), ("type", c_int),
                ("name", ctypes.c_char * 256)]


class Library:
    """A stand-alone node in this process, with N keys in the directory d."""

    def __init__(self, tools, data, size):
        self.so = ctypes.CDLL(str(tools / "libhuffleraft.so.0"))
        self.data, self.node = data, c_void_p()
        self.keys = [b"d/%08d" % i for i in range(size)]

    def __enter__(self):
        config = Config(data_dir=bytes(self.data), listen=b"127.0.0.1:8740", bootstrap=1)
        error = ctypes.create_string_buffer(1024)
        if self.so.huffle_open_sized(ctypes.sizeof(config), byref(self.node), byref(config), error):
            raise OSError(error.value.decode())
        self.call("wait", 10000)
        self.put_all()
        return self

    def __exit__(self, *_):
        self.so.huffle_close(self.node)
        shutil.rmtree(self.data)

    def call(self, name, *arguments, first=()):
        rv = getattr(self.so, f"huffle_{name}")(*first, self.node, *arguments)
        if rv < 0:
            raise OSError(-rv, os.strerror(-rv), name)

    def each(self, name, *arguments):
        for key in self.keys:
            self.call(name, key, *arguments)

    def put_all(self):
        for at in range(0, len(self.keys), 100):
            steps = (Step * 100)(*(Step(5, 0, key, b"v", 1) for key in self.keys[at:at + 100]))
            self.call("txn_sized", steps, 100, None, None, first=[ctypes.sizeof(Step)])

    def name_after(self, name):
        entry = ctypes.POINTER(Entry)()
        self.call("list", b"d", name, 1, byref(entry))
        return entry[0].name

    def list_all(self):
        name = b""
        for _ in self.keys:
            name = self.name_after(name)

    def drain_half(self):
        for _ in self.keys[::2]:
            self.call("delete", b"d/" + self.name_after(b""))

    def watch_all(self):
        watcher, event = c_void_p(), ctypes.create_string_buffer(8192)
        self.call("watch", b"d", c_uint64(2), byref(watcher))
        for _ in self.keys:
            assert self.so.huffle_watch_next_sized(len(event), watcher, 10000, event) >= 0
        self.so.huffle_watch_close(watcher)

    def back_up(self):
        with open(self.data / "backup", "wb") as file:
            self.call("backup", file.fileno())


ROWS = [
    ten_times("`get`", 'huffctl get "$TREE/0/0"'),
    ten_times("`put` and `delete`", 'huffctl put "$TREE/0/k" v; huffctl delete "$TREE/0/k"'),
    ten_times("`txn`", 'huffctl txn --mount "$M" <txn',
              """echo '{"put": [{"path": "key", "value": ""}]}' >txn"""),
    Row("`lock` and `locks`", 'huffctl lock "$D/lock" -- huffctl locks --mount "$M"'),
    *(ten_times(f"`{command}`", f'huffctl {command} --mount "$M"')
      for command in ("status", "doctor", "config", "member list", "leader")),
    Row("`cat` of the control files",
        'cd "$M"; cat .status .status.json .members .leader .error .health .metrics .locks .revision'),
    ten_times("`mkdir` and `rmdir` in `.rev`", 'mkdir "$M/.rev/point"; rmdir "$M/.rev/point"'),
    linear("`get -r`", 'huffctl get -r "$TREE"'),
    linear("`ls -lR` in `.stale`", 'ls -lR "$M/.stale/${TREE##*/}"'),
    linear("`ls -lR` in `.rev`", 'ls -lR "$M/.rev/$(<mark)/${TREE##*/}"', "mark"),
    linear("`snapshot save`", 'huffctl snapshot save --mount "$M" backup'),
    linear("`snapshot verify`, `export` and `restore`",
           "huffctl snapshot verify backup; huffctl snapshot export backup;"
           "huffctl snapshot restore --data-dir data backup; huffctl check --data-dir data",
           'huffctl snapshot save --mount "$M" backup'),
    linear("`check --cluster`", 'huffctl check --cluster --mount "$M"'),
    linear("`import`", 'huffctl import "$SOURCE" "$D"'),
    linear("`import` without a change", 'huffctl import "$SOURCE" "$D"',
           'huffctl import "$SOURCE" "$D"'),
    linear("`import` into another node's inotify watch",
           'huffctl import flat "$REMOTE"; echo >"$REMOTE/last"; await seen',
           """mkdir flat; (cd flat; seq "$N" | xargs touch)
           inotifywait --include last "$D" >seen 2>ready & await ready"""),
    linear("`watch` of N past events",
           'head -n "$N" <(exec huffctl watch --from "$(<mark)" "$D")',
           'mark; huffctl import "$SOURCE" "$D"'),
    Row("`undo` of one edit", 'huffctl undo --yes "$TREE" $(($(<mark) + 1))', "edit"),
    Row("`revert` of one edit", 'huffctl revert --yes --to "$(<mark)" "$TREE"', "edit"),
    linear("`revert` of an import", 'huffctl revert --yes --to "$(<mark)" "$D"',
           'mark; huffctl import "$SOURCE" "$D"'),
    linear("`log` of N/10 changes", 'huffctl log --since "$(<mark)" "$D"', "edit_often"),
    linear("`log -p` of N/10 changes", 'huffctl log -p --since "$(<mark)" "$D"', "edit_often"),
    linear("`log --summary` of N/3 directories", 'huffctl log --summary --since "$(<mark)" "$D"',
           """seq -f d/%g $((N / 3)) >dirs; xargs mkdir -p <dirs; sed 's,.*,&/a &/b,' dirs | xargs touch
           mark; huffctl import d "$D" """),
    linear("`cp` of a hole of 20N KiB", 'cp "$D/hole" "$D/copy"',
           'truncate -s $((20 * N))K "$D/hole"'),
    Row("200 writes beside N/100 watchers", """repeat 200 'echo $i >"$D/key"'""",
        "repeat $((N / 100)) 'watch $i'; repeat $((N / 100)) 'await ready$i'"),
    Row("20 empty files, with N descriptors",
        """ulimit -n $((N + 99)); python3 -Sc 'import os, socket, sys
fds = os.open("/dev/null", os.O_RDONLY), socket.socket().detach()
for i in range(int(sys.argv[1])): os.dup(fds[i % 2])
for i in range(20): open(f"{sys.argv[2]}/{i}", "w").close()' "$N" "$D" """),
    linear("Deployment: first copy", "deploy"),
    Row("Deployment: one edit", "deploy", "deploy; edit"),
    linear("Mirror: first copy", "mirror; await done; kill %1; wait"),
    Row("Mirror: one edit", "rm done; edit; await done", "mirror; await done"),
    linear("Library: N gets", lambda lib: lib.each("get", byref(c_void_p()), byref(c_size_t()))),
    linear("Library: N sets", lambda lib: lib.each("set", b"v", 1)),
    linear("Library: N TTLs", lambda lib: lib.each("set_ttl", c_uint64(3600000))),
    linear("Library: N deletes", lambda lib: lib.each("delete")),
    linear("Library: N puts in transactions", Library.put_all),
    linear("Library: N pages of a listing", Library.list_all),
    linear("Library: a queue of N/2 jobs", Library.drain_half),
    linear("Library: N past events", Library.watch_all),
    linear("Library: backup", Library.back_up),
]
