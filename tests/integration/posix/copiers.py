"""The cases of posix/copiers.sh.

Usage: copiers.py CASE splice|sendfile|DIR WORK
"""
import collections
import concurrent.futures
import ctypes
import glob
import itertools
import json
import mmap
import os
import pathlib
import select
import signal
import subprocess
import sys
import time

CASE, ARGUMENT, WORK = sys.argv[1:]
REMOTE, LOCAL = pathlib.Path(WORK, "m1"), pathlib.Path(WORK, "m2")
CHUNK = 65536
PR_SET_NAME, PR_SET_PTRACER = 15, 0x59616D61


def prctl(option, value):
    ctypes.CDLL(None).prctl(option, value, 0, 0, 0)


def allow_inspection():
    """Under Yama, an ordinary user's daemon could not see our system calls."""
    prctl(PR_SET_PTRACER, ctypes.c_long(-1))


def become(name):
    prctl(PR_SET_NAME, name)
    allow_inspection()


def transfer(call, fd, size=CHUNK):
    """Returns the bytes of one splice(2) or sendfile(2)."""
    out, into = os.pipe()
    if call == "splice":
        return os.read(out, os.splice(fd, into, size))
    return os.read(out, os.sendfile(into, fd, None, size))


def chunks(call, fd, size=CHUNK):
    """Copies as cat does: with read(2) if the call fails."""
    try:
        yield from iter(lambda: transfer(call, fd, size), b"")
    except OSError:
        yield from iter(lambda: os.read(fd, 4096), b"")


def control_files_are_whole(call):
    for name in (".health", ".leader", ".revision", ".metrics", ".status.json"):
        fd = os.open(LOCAL / name, os.O_RDONLY)
        # Node's readFile() stops at any size but 0.
        assert os.fstat(fd).st_size == 0, name
        text = os.read(fd, 1) + b"".join(chunks(call, fd))
        assert text == os.pread(fd, 1 << 20, 0), (name, text)
        # As in available() of Java.
        assert os.lseek(fd, 0, os.SEEK_END) == len(text), name
    watch = os.open(LOCAL / ".watch", os.O_RDONLY)
    (REMOTE / call).mkdir()
    # On Linux 5.10, sendfile(2) returns only when it has copied all of `size`.
    assert any(call.encode() in text for text in itertools.accumulate(chunks(call, watch, 1)))


def a_result_follows_a_transaction(call):
    fd = os.open(LOCAL / ".txn", os.O_RDWR)
    os.write(fd, json.dumps({"put": [{"path": call + ".new", "value": "v"}]}).encode())
    assert json.loads(b"".join(chunks(call, fd)))["first_inode"] > 0


def copy_during_overwrite(call):
    (REMOTE / "k").write_bytes(b"old")
    copy = chunks(call, os.open(LOCAL / "k", os.O_RDONLY))
    first = next(copy)
    (REMOTE / "k").write_bytes(b"a longer value")
    (LOCAL / "k").stat()
    return first + b"".join(copy)


def cat_keeps_its_value(call):
    become(b"cat")
    os.open(LOCAL / "lock", os.O_RDWR | os.O_CREAT)  # As after `exec 9<>lock`.
    # On a stalled machine, the inspection times out and pauses for a second.
    for _ in range(5):
        if (value := copy_during_overwrite(call)) == b"old":
            break
        time.sleep(1)
    assert value == b"old", value
    fd = os.open(LOCAL / "k", os.O_RDONLY)
    assert mmap.mmap(fd, 0, mmap.MAP_PRIVATE)[:] == b"a longer value"


def an_overwrite_waits_briefly_for_cat(_call):
    become(b"cat")
    (REMOTE / "k").write_bytes(b"old")
    began = time.monotonic()
    os.open(LOCAL / "k", os.O_RDONLY)
    (LOCAL / "k").write_bytes(b"new")
    assert time.monotonic() - began > 0.1


def cat_reads_beside_a_slow_writer(call):
    (REMOTE / "k").write_bytes(b"old")
    with subprocess.Popen(
        ["sh", "-c", 'exec 3>"$0"; echo; read -r _', LOCAL / "k"],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
    ) as writer:
        writer.stdout.readline()
        become(b"cat")
        assert b"".join(chunks(call, os.open(LOCAL / "k", os.O_RDONLY))) == b"old"


def other_programs_need_no_fallback(call):
    become(b"nginx")
    (REMOTE / "k").write_bytes(b"value")
    assert transfer(call, os.open(LOCAL / "k", os.O_RDONLY)) == b"value"
    watch = os.open(LOCAL / ".watch", os.O_RDONLY | os.O_DIRECT)
    (REMOTE / "k").write_bytes(b"event")
    assert transfer(call, watch, 1)


def a_copy_within_the_mount_is_one_change(call):
    become(b"cp")
    (REMOTE / "k").write_bytes(bytes(CHUNK))
    before = int((LOCAL / ".revision").read_text())
    with open(LOCAL / "copy", "wb", buffering=0) as target:
        source = os.open(LOCAL / "k", os.O_RDONLY)
        if call == "splice":
            target.write(transfer(call, source))
        else:
            assert os.sendfile(target.fileno(), source, None, CHUNK) == CHUNK
    assert int((LOCAL / ".revision").read_text()) == before + 1


def passes_on_event(copy, flags):
    """Runs `copy <.watch | reader`, with a reader that is slower than the copier."""
    watch = os.open(LOCAL / ".watch", os.O_RDONLY | flags)
    out, into = os.pipe()
    if (pid := os.fork()) == 0:
        os.dup2(watch, 0)
        os.dup2(into, 1)
        become(b"cat")
        copy()
        os._exit(0)
    (REMOTE / f"event{pid}").mkdir()
    assert select.select([out], [], [], 30)[0]
    time.sleep(0.2)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        event = pool.submit(os.read, out, CHUNK)
        arrived = concurrent.futures.wait([event], 2).done
        os.kill(pid, signal.SIGKILL)
    assert os.waitpid(pid, 0)[1] == signal.SIGKILL
    assert b"event%d" % pid in event.result()
    return arrived


def assert_passes_on_event(copy, flags=0):
    # On a stalled machine, the inspection times out and pauses for a second.
    assert any(passes_on_event(copy, flags) for _ in range(5)), "the event is held back"


def cat_passes_on_each_event(call, flags=0):
    def copy():
        try:
            while os.splice(0, 1, CHUNK) if call == "splice" else os.sendfile(1, 0, None, CHUNK):
                pass
        except OSError:
            while os.write(1, os.read(0, 4096)):
                pass

    assert_passes_on_event(copy, flags)


def cat_passes_on_each_event_with_o_direct(call):
    """With that flag, every kernel makes ordinary READs."""
    cat_passes_on_each_event(call, os.O_DIRECT)


def programs_pass_on_each_event(programs):
    assert_passes_on_event(lambda: os.execl(programs + "/cat", "cat"))


def run(*command):
    done = subprocess.run(command, capture_output=True, preexec_fn=allow_inspection)
    assert done.returncode == 0, (command, done.stderr)
    return done.stdout


def cat(programs, path):
    return run(programs + "/cat", path)


def cp(programs, path, directory=WORK):
    target = pathlib.Path(directory, f"copy{os.getpid()}")
    target.unlink(missing_ok=True)
    run(programs + "/cp", path, target)
    return target.read_bytes()


def programs_read_control_files(programs):
    for name in [".health", ".leader", ".ctl/keeper"] + glob.glob(f"{LOCAL}/.join/*/id"):
        path = LOCAL / name
        text = path.read_bytes()
        assert cat(programs, path) == cp(programs, path) == text, name
        assert cp(programs, path, LOCAL) == text, name
    assert json.loads(cat(programs, LOCAL / ".status.json"))
    assert b"copy" in cat(programs, LOCAL / ".ctl/log")
    assert len(cat(programs, LOCAL / ".snapshot")) > 100
    for program in ("head", "tail"):
        for option in ("-n1", "-c1000"):
            text = run(f"{programs}/{program}", option, LOCAL / ".leader")
            assert text == (LOCAL / ".leader").read_bytes(), (program, option, text)


VALUES = [bytes([65 + i]) * n for i, n in enumerate((5, 56000, 40, 300000, 70000, 9000))]


def count_copies(copy, programs):
    counts = collections.Counter()
    deadline = time.monotonic() + 10
    while time.monotonic() < deadline:
        value = copy(programs, LOCAL / "k")
        counts["whole" if value in VALUES else len(value)] += 1
    return counts


def copy_during_overwrites(programs, writer):
    (REMOTE / "k").write_bytes(VALUES[0])
    with concurrent.futures.ProcessPoolExecutor(3) as pool:
        readers = [pool.submit(count_copies, copy, programs) for copy in (cat, cat, cp)]
        while not all(reader.done() for reader in readers):
            for value in VALUES:
                (writer / "k").write_bytes(value)
                time.sleep(0.01)
    counts = [reader.result() for reader in readers]
    print(counts)
    assert all(list(count) == ["whole"] for count in counts)


def values_are_whole_during_remote_overwrites(programs):
    copy_during_overwrites(programs, REMOTE)


def values_are_whole_during_local_overwrites(programs):
    copy_during_overwrites(programs, LOCAL)


if __name__ == "__main__":
    globals()[CASE](ARGUMENT)
