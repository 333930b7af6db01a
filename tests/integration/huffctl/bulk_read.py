"""The scenarios of bulk_read.sh.

Usage: bulk_read.py SCENARIO HUFFCTL MOUNT SLOW SEED ROUNDS

SLOW is a read-only bind mount of MOUNT, whose .ctl/tree is hidden. So get -r walks there. All
ioctls are made to fail there, so log reads every event. That is the reference.
"""
import errno
import fcntl
import json
import os
import random
import stat
import struct
import subprocess
import sys
import time

sys.path.insert(0, sys.path[0] + "/../lib")
from errnos import fails

scenario, HUFFCTL, MOUNT, SLOW, SEED, ROUNDS = sys.argv[1:]
ROUNDS = int(ROUNDS)
RANDOM = random.Random(int(SEED))
QUERY = struct.Struct("=4Q4096s")
RECORD = struct.Struct("=4I4Q2q")
NAMES = [b"a", b"a-b", b"a0", b"b", b" \xff\n\\", b".huffctl-put-0123456789abcdef", b"n" * 255]
SIZES = [0, 1, 100, 2048, 2049, 16384, 16385, 32768, 32769, 140000]
# Operations are drawn without regard to the rules, so some are refused.
REFUSALS = {errno.EEXIST, errno.EINVAL, errno.EISDIR, errno.ELOOP, errno.ENOENT, errno.ENOTDIR,
            errno.ENOTEMPTY, errno.EPERM}
# LeakSanitizer does not work under ptrace.
WITHOUT_IOCTLS = ("strace -f -o /dev/null -E LSAN_OPTIONS=detect_leaks=0 --seccomp-bpf "
                  "-e trace=ioctl -e inject=ioctl:error=ENOTTY").split()
os.chdir(MOUNT)


def read(path):
    with open(path, "rb") as file:
        return file.read()


def write(path, value):
    with open(path, "wb") as file:
        file.write(value)


def put_all(paths, value="v"):
    for i in range(0, len(paths), 100):
        write(".txn", json.dumps(
            {"put": [{"path": path, "value": value} for path in paths[i:i + 100]]}).encode())


def revision():
    return int(read(".revision"))


def reads():
    return sum(int(line.split()[-1]) for line in read(".metrics").splitlines()
               if line.startswith(b'huffleraft_fuse_op_duration_seconds_count{op="read"'))


def run(mount, arguments):
    """Returns huffctl's status and output, and the number of its READ requests."""
    before = reads()
    prefix = WITHOUT_IOCTLS if mount == SLOW else []
    done = subprocess.run([*prefix, HUFFCTL, *arguments], cwd=mount, capture_output=True, check=False)
    output = [text.replace(mount.encode(), b"MOUNT") for text in (done.stdout, done.stderr)]
    return (done.returncode, *output), reads() - before


def compare(*arguments):
    """Returns the result, which must equal the reference, and the share of READs it took."""
    (result, fast), (expected, slow) = run(MOUNT, arguments), run(SLOW, arguments)
    assert result == expected, f"{arguments}:\n{str(result)[:2000]}\n{str(expected)[:2000]}"
    return result, fast / slow


def paths_below(top):
    return sorted(os.path.join(parent, name) for parent, directories, files in os.walk(top)
                  for name in directories + files)


def change(top):
    """Makes one random change below `top`."""
    old = RANDOM.choice(paths_below(top) or [top + b"/a"])
    parents = [top] + [path for path in paths_below(top) if stat.S_ISDIR(os.lstat(path).st_mode)]
    new = RANDOM.choice(parents) + b"/" + RANDOM.choice(NAMES)
    size = RANDOM.choice(SIZES)

    def write_at(path, offset):
        if not os.path.lexists(path) or stat.S_ISREG(os.lstat(path).st_mode):
            with open(path, "wb") as file:
                file.seek(offset)
                file.write(RANDOM.randbytes(size))

    try:
        RANDOM.choice([
            lambda: write_at(new, 0), lambda: write_at(new, 0), lambda: write_at(old, 0),
            lambda: write_at(new, 40000), lambda: os.mkdir(new), lambda: os.mkdir(new),
            lambda: os.symlink(b"t" * min(size + 1, 4095), new), lambda: os.mkfifo(new),
            lambda: os.link(old, new, follow_symlinks=False), lambda: os.rename(old, new),
            lambda: os.unlink(old), lambda: os.rmdir(old), lambda: os.lchown(old, size, 7),
        ])()
    except OSError as error:
        if error.errno not in REFUSALS:
            raise


def ask(file, path, tree=0, value_max=1 << 40):
    """Sends TREE_IOCTL."""
    fcntl.ioctl(file, 1 << 30 | QUERY.size << 16 | ord("H") << 8 | 0xf0,
                bytearray(QUERY.pack(tree, value_max, 0, 0, path)))


def request(*query):
    file = open(".ctl/tree", "rb", buffering=0)
    ask(file, *query)
    return file


def parse(data):
    """Returns the records by path, and the tree's revision."""
    records = {}
    at = 0
    while True:
        mode, uid, gid, path_len, value_len, ino, size, last, mtime, ctime = RECORD.unpack_from(
            data, at)
        at += RECORD.size
        if mode == 0:
            assert at == len(data)
            return records, last
        path, value = data[at:at + path_len], data[at + path_len:at + path_len + value_len]
        assert path not in records
        records[path] = mode, uid, gid, ino, size, mtime, ctime, value
        at += path_len + value_len


def describe(top, value_max):
    """Returns what parse() should, by ordinary calls."""
    records = {}
    for path in [top] + paths_below(top):
        st = os.lstat(path)
        value = b""
        if st.st_size <= value_max and stat.S_IFMT(st.st_mode) in (stat.S_IFREG, stat.S_IFLNK):
            value = os.readlink(path) if stat.S_ISLNK(st.st_mode) else read(path)
        records[path[len(top):]] = (st.st_mode, st.st_uid, st.st_gid, st.st_ino, st.st_size,
                                    st.st_mtime_ns, st.st_ctime_ns, value)
    return records


def trees():
    """get -r equals the walk, and each request equals what ordinary calls saw at its revision."""
    os.mkdir("t")
    recorded = []
    for _ in range(ROUNDS):
        for _ in range(25):
            change(b"t")
        value_max = RANDOM.choice([0, 32768, 1 << 40])
        recorded.append((revision(), value_max, describe(b"t", value_max)))
        for path in b".", b"t", RANDOM.choice(paths_below(b"t")), b"t/missing/a":
            compare("get", "-r", *RANDOM.choice([[], ["--json"]]), b"./" + path)
    for tree, value_max, expected in recorded:
        with request(b"t", tree, value_max) as file:
            assert parse(file.read()) == (expected, tree), (tree, value_max)
    put_all([f"many/{i % 7}/{i}" for i in range(300)])
    (status, keys, _), share = compare("get", "-r", "many")
    assert status == 0 and keys.count(b"\n") == 300 and share < 0.1, share


def limits():
    """get -r and the walk refuse the same paths and values."""
    os.mkdir("huge")
    write("huge/key", b"")
    os.truncate("huge/key", (64 << 20) + 1)
    assert b'"huge/key": a value above' in compare("get", "-r", "huge")[0][2]
    os.rename("huge/key", "huge/.huffctl-put-0123456789abcdef")
    result, requests = run(MOUNT, ["get", "-r", "huge"])
    assert result[0] == 0 and requests < 100, f"a temporary file took {requests} reads"
    os.unlink("huge/.huffctl-put-0123456789abcdef")
    parent = "/".join(["long"] + ["d" * 250] * 16)
    os.makedirs(parent)
    directory = os.open(parent, os.O_PATH)
    for length, status in (4095, 0), (4096, 1), (4200, 1):
        name = "k" * (length - len(parent) - 1)
        os.mknod(name, dir_fd=directory)
        assert compare("get", "-r", "long")[0][0] == status, length
        os.unlink(name, dir_fd=directory)
    subprocess.run(["rm", "-r", "long"], check=True)


def refusals():
    """A bad request fails, and so does each read after it."""
    for query, error in [([b"t/" * 2048], errno.ENAMETOOLONG), ([b"missing"], errno.ENOENT),
                         ([b"many/0/0/a"], errno.ENOTDIR), ([b"t", revision() + 1], errno.ENODATA)]:
        with request(b"t") as file:
            fails(error, ask, file, *query)
            fails(error, file.read, 100)
    with request(b"t") as file:
        assert not file.isatty()


def stopped():
    """Stopped readers block nobody, and go on in their own tree, however small their batches."""
    keys = [f"wide/{i % 5}/{RANDOM.getrandbits(32):0200}" for i in range(1000)]
    put_all(keys, "old")
    tree = revision()
    readers = [request(b"wide") for _ in range(5)]
    heads = [file.read(1000) for file in readers]
    put_all(keys, "new")
    os.rename("wide/0", "wide/1/moved")
    assert run(MOUNT, ["get", "-r", "wide"])[0][1].count(b"\tnew\n") == len(keys)
    for file, head in zip(readers, heads):
        records, last = parse(head + file.read())
        assert last == tree
        assert {"wide" + path.decode(): r[-1] for path, r in records.items()
                if stat.S_ISREG(r[0])} == dict.fromkeys(keys, b"old")


def expiry():
    """A reader that stops for a minute gets an error, and not the end of the tree."""
    with request(b"wide") as file:
        file.read(1000)
        time.sleep(63)
        fails(errno.ESTALE, file.read, 1000)


def reload():
    """After a reload, both a read and a new request fail with ESTALE."""
    with request(b"wide") as file:
        file.read(1000)
        subprocess.run([HUFFCTL, "reload", "--mount", MOUNT], check=True, cwd="/")
        fails(errno.ESTALE, file.read, 1000)
        fails(errno.ESTALE, ask, file, b"wide")


def histories():
    """log and undo equal the reference, although they skip the events between two changes."""
    def save_by_backup(path):
        os.rename(path, "h/backup")
        write(path, b"saved")
        put_all([f"h/noise{i}" for i in range(100)])
        os.unlink("h/backup")

    def save_by_rename(path):
        write("h/temporary", b"renamed")
        put_all([f"h/noise{i}" for i in range(100)])
        os.rename("h/temporary", path)

    def move_away_and_back(path):
        os.rename(path, "h/away")
        os.rename("h/away", path)

    def come_and_go(path):
        write(path, b"")
        os.unlink(path)

    steps = [lambda: save_by_backup("h/p/q/key"), lambda: save_by_rename("h/p/q/key"),
             lambda: move_away_and_back("h/p"), lambda: come_and_go("h/p/q/key-journal"),
             lambda: come_and_go("h/p/q/gone"), lambda: write("h/p/q/key", b"written"),
             lambda: change(b"h/p/random")]
    os.makedirs("h/p/random")
    RANDOM.shuffle(steps)
    ranges = []
    for step in [lambda: put_all(["h/p/q/key", "h/quiet"])] + steps + RANDOM.choices(steps, k=ROUNDS // 4):
        first = revision() + 1
        step()
        ranges.append(f"{first}..{max(first, revision())}")
        # The parents are busy too, so their revisions tell nothing.
        put_all([f"h/noise{i % 100}" for i in range(RANDOM.randrange(4300, 5500))])
        for parent in ".", "h", "h/p/q":
            come_and_go(f"{parent}/sibling")
    for path in "h/p/q/key", "h/p/q/gone", "h/p/random":
        compare("log", "--json", path)
    compare("undo", "-n", "100", "h/p/q/key")
    compare("log", "--since", RANDOM.choice(ranges).split(".")[0], "h/p/q")
    for span in RANDOM.sample(ranges, max(2, ROUNDS // 4)):
        compare("undo", "--dry-run", "h/p", span)
    for command in "log", "undo":
        (status, lines, _), share = compare(command, "h/quiet")
        assert status == 0 and b"h/quiet" in lines and share < 0.4, share


globals()[scenario]()
