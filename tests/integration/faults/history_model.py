"""Records a tree after each random operation, and compares .rev with that.

history_model.py run MODEL SEED COUNT alone|together MOUNT...
    Changes and records one subtree through each mount, in turns or all at once.
    Creates MODEL.half halfway. A subtree whose daemon dies waits for the next
    run, which records what has become of its last operation.
history_model.py verify MODEL SEED FROM MOUNT [POINT=REVISION...]
    Checks each revision from FROM on, a sample of older ones, and the points.
    With $MAY_LACK, only the points must have all contents.
history_model.py revert MODEL SEED COUNT FROM MOUNT
    Reverts subtrees to random revisions from FROM on, with $HUFFCTL.
"""

import bisect
import collections
import concurrent.futures
import errno
import json
import os
import pickle
import random
import stat
import subprocess
import sys
import time
import zlib

SUBTREES = ["w0", "w1", "w2"]
NAMES = ["a", "b", "c", "d", "e\n\u00e9"]
FILES_MAX = 10
BLOCK = 16384
SIZES = [0, 1, 7, 100, 100, 2048, 2049, 5000, BLOCK - 1, BLOCK, BLOCK + 1]
OFFSETS = SIZES + [2 * BLOCK, 3 * BLOCK + 5]
# Beyond the size that the first format of the history could keep.
LARGE = 1024 * BLOCK
LARGE_OFFSETS = [LARGE - 1, LARGE, LARGE + BLOCK + 1]
GONE = "no longer kept"
# Operations are drawn without regard to the rules, so some are refused.
REFUSALS = {errno.EEXIST, errno.EINVAL, errno.EISDIR, errno.ELOOP, errno.ENODATA,
            errno.ENOENT, errno.ENOTDIR, errno.ENOTEMPTY, errno.EPERM}
DEAD = {errno.ENOTCONN, errno.ECONNABORTED}

File = collections.namedtuple(
    "File", "mode uid gid nlink size mtime atime ctime value xattrs first_name")


class Record:
    """A subtree as it was from revision `first` to `last`.

    `gap` says what it may be between `last` and the next record: "same" as
    here, "either" of the two, or "any" if several commands lie between.
    """

    def __init__(self, first, tree):
        self.first = self.last = first
        self.tree = tree
        self.gap = "same"


def read_value(path, size):
    """Of a large file, reads only the two ranges that are ever written."""
    try:
        fd = os.open(path, os.O_RDONLY)
    except OSError as error:
        if error.errno == errno.EFBIG:
            return GONE
        raise
    try:
        if size < LARGE - BLOCK:
            data = os.read(fd, size + 1)
        else:
            data = os.read(fd, 32 * BLOCK) + os.pread(fd, size, LARGE - BLOCK)
    finally:
        os.close(fd)
    return len(data), zlib.crc32(data)


def describe(root):
    tree = {}
    first_names = {}

    def visit(name):
        path = os.path.join(root, name)
        st = os.lstat(path)
        value = None
        if stat.S_ISLNK(st.st_mode):
            value = os.readlink(path)
        elif stat.S_ISREG(st.st_mode):
            value = read_value(path, st.st_size)
        xattrs = {key: os.getxattr(path, key, follow_symlinks=False)
                  for key in os.listxattr(path, follow_symlinks=False)}
        tree[name] = File(st.st_mode, st.st_uid, st.st_gid, st.st_nlink,
                          st.st_size, st.st_mtime_ns, st.st_atime_ns,
                          st.st_ctime_ns, value, xattrs,
                          first_names.setdefault(st.st_ino, name))
        if stat.S_ISDIR(st.st_mode):
            for entry in sorted(os.listdir(path)):
                visit(os.path.join(name, entry))

    visit("")
    return tree


def read(path):
    with open(path, encoding="utf-8") as file:
        return file.read()


def revision_of(mount):
    return int(read(f"{mount}/.revision"))


def horizon_of(mount):
    return json.loads(read(f"{mount}/.status.json"))["history_revision"]


def is_pruned(mount, revision):
    """Waits for .status, which follows the pruning, unless it is a gap."""
    if not os.path.exists(f"{mount}/.rev/{revision}") and "only busy" in read(
            f"{mount}/.error"):
        return True
    deadline = time.monotonic() + 60
    while revision >= horizon_of(mount) and time.monotonic() < deadline:
        time.sleep(0.1)
    return revision < horizon_of(mount)


class Worker:
    """The only writer of one subtree."""

    def __init__(self, mount, name, records, seed):
        self.mount, self.name, self.records = mount, name, records
        self.root = f"{mount}/{name}"
        self.rng = random.Random(f"{seed} {name}")
        self.held = []  # Open files, which may have been removed since.
        self.is_dead = False
        # After this write, no command of an earlier daemon can take effect.
        os.makedirs(self.root, exist_ok=True)
        os.utime(f"{mount}/busy")
        # Lets the kernel find what other nodes have moved; see docs/reference/kernel.md.
        list(os.walk(self.root))
        self.record()

    def record(self):
        self.records.append(Record(revision_of(self.mount), describe(
            f"{self.mount}/.stale/{self.name}")))

    def pick(self, test=lambda mode: True):
        names = [name for name, file in self.records[-1].tree.items()
                 if name and test(file.mode)]
        return f"{self.root}/{self.rng.choice(names or ['missing'])}"

    def new_path(self):
        dirs = [name for name, file in self.records[-1].tree.items()
                if stat.S_ISDIR(file.mode)]
        return os.path.join(self.root, self.rng.choice(dirs),
                            self.rng.choice(NAMES))

    def data(self):
        return self.rng.randbytes(self.rng.choice(SIZES))

    def write(self, path, flags, offset=0):
        fd = os.open(path, os.O_WRONLY | os.O_NOFOLLOW | os.O_NONBLOCK | flags)
        try:
            os.pwrite(fd, self.data(), offset)
        finally:
            os.close(fd)

    def remove(self, path):
        (os.rmdir if stat.S_ISDIR(os.lstat(path).st_mode) else os.unlink)(path)

    def hold(self):
        """Opens a file, often removes it, and closes an older one."""
        path = self.pick(stat.S_ISREG)
        self.held.append(os.open(path, os.O_RDWR))
        if len(self.held) > 2:
            os.close(self.held.pop(0))
        if self.rng.random() < 0.7:
            os.unlink(path)

    def change_held(self):
        if not self.held:
            return
        fd, offset = self.rng.choice(self.held), self.rng.choice(OFFSETS)
        if self.rng.random() < 0.7:
            os.pwrite(fd, self.data(), offset)
        else:
            os.ftruncate(fd, offset)

    def transaction(self):
        paths = [os.path.relpath(path, self.mount) for path in
                 (self.new_path(), self.pick(stat.S_ISREG), self.pick())]
        document = {
            "put": [{"path": path, "value": self.data().hex()}
                    for path in paths[:2]],
            "delete": paths[2:]}
        fd = os.open(f"{self.mount}/.txn", os.O_WRONLY)
        try:
            os.write(fd, json.dumps(document).encode())
        finally:
            os.close(fd)

    def operate(self, record):
        """Makes one command, or else sets record.gap."""
        rng = self.rng
        file, other, new = self.pick(stat.S_ISREG), self.pick(), self.new_path()
        offset, xattr = rng.choice(OFFSETS), rng.choice(["user.a", "trusted.b"])
        if rng.random() < 0.02:
            offset = rng.choice(LARGE_OFFSETS)
        nofollow = {"follow_symlinks": False}

        def replace(path):
            record.gap = "any"  # The daemon may truncate and write apart.
            self.write(path, os.O_CREAT | os.O_TRUNC)

        grow = [
            lambda: os.mknod(new),
            lambda: os.mkdir(new),
            lambda: os.mkfifo(new),
            lambda: os.symlink(rng.choice(NAMES), new),
            lambda: os.link(file, new),
            lambda: os.path.lexists(new) or replace(new),
            lambda: os.path.lexists(new) or replace(new),
            self.transaction,
        ]
        change = [
            lambda: file.endswith("missing") or replace(file),
            lambda: self.write(file, 0, offset),
            lambda: self.write(file, 0, offset),
            lambda: self.write(file, os.O_APPEND),
            lambda: self.write(file, os.O_APPEND),
            lambda: os.truncate(file, offset),
            lambda: os.truncate(file, offset),
            lambda: os.rename(other, new),
            lambda: os.rename(self.pick(stat.S_ISDIR), new),
            lambda: os.chmod(file, rng.randrange(0o1000)),
            lambda: os.lchown(other, rng.randrange(3), rng.randrange(3)),
            lambda: os.utime(other, ns=(offset, offset + 1), **nofollow),
            lambda: os.setxattr(other, xattr, self.data()[:200], **nofollow),
            lambda: os.removexattr(other, xattr, **nofollow),
            lambda: self.remove(other),
            self.hold,
            self.change_held,
            self.change_held,
        ]
        if len(record.tree) > FILES_MAX:
            grow = [lambda: self.remove(other)] * 4
        try:
            rng.choice(grow + change)()
        except OSError as error:
            if error.errno not in REFUSALS:
                raise

    def step(self, gap):
        if self.is_dead:
            return
        record = self.records[-1]
        try:
            record.last = revision_of(self.mount)
            record.gap = "either"
            self.operate(record)
            self.record()
            if record.gap == "either":
                record.gap = gap
        except OSError as error:
            if error.errno not in DEAD:
                raise
            self.is_dead = True


def run(model, path, seed, count, mode, *mounts):
    workers = [Worker(mount, name, model[name], seed)
               for name, mount in zip(SUBTREES, mounts)]
    steps = int(count) // len(workers)

    def work(team, gap):
        for i in range(steps):
            if i == steps // 2:
                with open(f"{path}.half", "wb"):
                    pass
            for worker in team:
                worker.step(gap)

    if mode == "alone":
        work(workers, "same")
    else:
        with concurrent.futures.ThreadPoolExecutor(len(workers)) as pool:
            list(pool.map(lambda worker: work([worker], "either"), workers))
    with open(path, "wb") as file:
        pickle.dump(model, file)


def allowed(records, revision):
    """Returns the trees that the revision may show; none if it is unknown."""
    at = bisect.bisect_right(records, revision, key=lambda r: r.first) - 1
    if at < 0:
        return []
    record = records[at]
    if revision <= record.last or record.gap == "same":
        return [record.tree]
    if record.gap == "either" and at + 1 < len(records):
        return [record.tree, records[at + 1].tree]
    return []


def compare(where, tree, trees, may_lack=False):
    gone = {name for name, file in tree.items() if may_lack and file.value == GONE}
    if tree in [{name: file._replace(value=GONE) if name in gone else file
                 for name, file in wanted.items()} for wanted in trees]:
        return
    for wanted in trees:
        for name in sorted(tree.keys() | wanted.keys()):
            if tree.get(name) != wanted.get(name):
                print(f"{name!r} is {tree.get(name)}, not {wanted.get(name)}")
    sys.exit(f"{where} differs")


def check_tree(model, root, revision, may_lack=False):
    os.chdir(root)  # Each lookup of it would ask the leader.
    for name, records in model.items():
        trees = allowed(records, revision)
        if trees:
            compare(f"{root}/{name}", describe(name), trees, may_lack)


def is_shown(model, mount, revision):
    try:
        check_tree(model, f"{mount}/.rev/{revision}", revision,
                   "MAY_LACK" in os.environ)
        return True
    except OSError as error:
        if (error.errno not in (errno.ENODATA, errno.ESTALE) or
                not is_pruned(mount, revision)):
            raise
        if (error.filename == f"{mount}/.rev/{revision}" and
                f".rev/{revision}: " not in read(f"{mount}/.error")):
            sys.exit(f".error does not explain revision {revision}")
        return False


def verify(model, seed, start, mount, *points):
    start = int(start)
    older = random.Random(seed).sample(range(start), min(start, 30))
    revisions = older + list(range(start, revision_of(mount) + 1))
    shown = sum(is_shown(model, mount, revision) for revision in revisions)
    for point in points:
        name, revision = point.split("=")
        check_tree(model, f"{mount}/.rev/{name}", int(revision))
    print(shown, len(revisions) - shown)


def revert(model, seed, count, start, mount):
    def restorable(tree):
        return {name: file._replace(atime=0, ctime=0)
                for name, file in tree.items()}

    rng = random.Random(seed)
    for _ in range(int(count)):
        name = rng.choice(SUBTREES)
        record = rng.choice([r for r in model[name] if r.first >= int(start)])
        subprocess.run([os.environ["HUFFCTL"], "revert", f"{mount}/{name}",
                        "--yes", "--to", str(record.first)],
                       check=True, stdout=subprocess.DEVNULL)
        compare(f"{name} after a revert to {record.first}",
                restorable(describe(f"{mount}/{name}")), [restorable(record.tree)])


def main(command, path, *arguments):
    model = {name: [] for name in SUBTREES}
    if os.path.exists(path):
        with open(path, "rb") as file:
            model = pickle.load(file)
    if command == "run":
        run(model, path, *arguments)
    else:
        {"verify": verify, "revert": revert}[command](model, *arguments)


if __name__ == "__main__":
    main(*sys.argv[1:])
