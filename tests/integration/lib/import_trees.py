"""Trees and archives for the tests of huffctl import.

import_trees.py same A B                 compares two trees
import_trees.py random DIR SEED ROUNDS   compares imports into DIR with rsync
import_trees.py truncate ARCHIVE DIR     imports every shorter archive
import_trees.py tar MEMBER...            writes an archive; a MEMBER is
                                         f:NAME:TEXT, d:NAME, l:NAME:TARGET
                                         (symbolic) or h:NAME:TARGET (hard)
import_trees.py many DIR COUNT           creates small files
"""

import hashlib
import io
import os
import random
import shutil
import stat
import subprocess
import sys
import tarfile
import tempfile

NAMES = [b"a", b"b", b"a-", b"d", b"\xff\n \\", "e\u0301".encode()]
SIZES = [0, 1, 1, 1, 100, 100, 5000, 70000]
MIB = 1 << 20


def paths_of(root):
    found = [root]
    for parent, dirs, files in os.walk(root):
        found += [os.path.join(parent, name) for name in dirs + files]
    return sorted(found)


def describe(root):
    """Maps each path to all that an import preserves."""
    root = os.fsencode(root)
    first_names = {}
    tree = {}
    for path in paths_of(root):
        name = os.path.relpath(path, root)
        st = os.lstat(path)
        value = None
        if stat.S_ISLNK(st.st_mode):
            value = os.readlink(path)
        elif stat.S_ISREG(st.st_mode):
            with open(path, "rb") as file:
                value = hashlib.sha1(file.read()).hexdigest()
        xattrs = {key: os.getxattr(path, key)
                  for key in os.listxattr(path, follow_symlinks=False)
                  if key.startswith("user.")}
        tree[name] = (oct(st.st_mode), st.st_uid, st.st_gid, st.st_mtime_ns,
                      value, xattrs, first_names.setdefault(st.st_ino, name))
    return tree


def same(one, other):
    a, b = describe(one), describe(other)
    for name in sorted(a.keys() | b.keys()):
        if a.get(name) != b.get(name):
            sys.exit(f"{name}: {a.get(name)} differs from {b.get(name)}")


def remove(path):
    if os.path.isdir(path) and not os.path.islink(path):
        shutil.rmtree(path)
    elif os.path.lexists(path):
        os.unlink(path)


def change(rng, root):
    """Makes one random change, and gives what it touches a time of its own."""
    paths = paths_of(root)
    real = [path for path in paths if not os.path.islink(path)]
    files = [path for path in real if os.path.isfile(path)]
    dirs = [path for path in real if os.path.isdir(path)]
    path = os.path.join(rng.choice(dirs), rng.choice(NAMES))
    kind = rng.choice(["file", "file", "dir", "dir", "symlink", "fifo", "link",
                       "write", "xattr", "xattr", "mode", "owner", "remove"])
    if kind in ("xattr", "mode", "owner"):
        path = rng.choice(files + dirs)
    elif kind == "write" and files:
        path = rng.choice(files)
    else:
        remove(path)
    files = [file for file in files if os.path.exists(file)]
    if kind in ("file", "write"):
        large = rng.random() < 0.1
        size = MIB + rng.randint(-100, 100) if large else rng.choice(SIZES)
        with open(path, "wb") as file:
            file.seek(rng.choice([0] * 9 + [2 * MIB]))
            file.write(rng.randbytes(size))
    elif kind == "dir":
        os.mkdir(path)
    elif kind == "symlink":
        os.symlink(rng.choice(NAMES + [b".."]), path)
    elif kind == "fifo":
        os.mkfifo(path)
    elif kind == "link" and files:
        os.link(rng.choice(files), path)
    elif kind == "xattr":
        key = rng.choice(["user.a", "user.b"])
        os.setxattr(path, key, rng.randbytes(rng.choice([0, 3, 500])))
        if rng.random() < 0.3:
            os.removexattr(path, key)
    elif kind == "mode":
        os.chmod(path, rng.randrange(0o10000))
    elif kind == "owner":
        os.chown(path, rng.randrange(3), rng.randrange(3))
    for touched in (path, os.path.dirname(path) if path != root else root):
        if os.path.lexists(touched):
            os.utime(touched, ns=(0, rng.randrange(1 << 60)),
                     follow_symlinks=False)


def run_import(*arguments, **options):
    return subprocess.run([os.environ["HUFFCTL"], "import", *arguments],
                          capture_output=True, **options)


def compare_with_rsync(work, target, rng, rounds):
    source, model = work + "/source", work + "/model"
    os.makedirs(source + "/fixed")
    for _ in range(rounds):
        for _ in range(rng.choice([1, 5, 40])):
            change(rng, os.fsencode(source))
        subprocess.run(["rsync", "-aHXc", "--modify-window=-1", "--delete",
                        source + "/", model], check=True)
        archive = rng.choice([None, subprocess.check_output(
            ["tar", "c", "--posix", "--xattrs", "--sparse", "-C", source, "."])])
        arguments = ("--delete", "-" if archive else source, target)
        result = run_import(*arguments, input=archive)
        assert result.returncode == 0, result.stderr
        same(source, target)
        result = run_import("--dry-run", *arguments, input=archive)
        assert result.returncode == 0 and not result.stdout, result
        # Unlike an import, rsync leaves two equal files linked.
        ours, theirs = describe(target), describe(model)
        assert ours.keys() == theirs.keys()
        assert all(ours[name][4] == theirs[name][4] for name in ours)


def random_trees(target, seed, rounds):
    print("seed", seed)
    with tempfile.TemporaryDirectory(dir=os.environ["LOCAL"]) as work:
        compare_with_rsync(work, target, random.Random(seed), int(rounds))


def truncate(archive, target):
    with open(archive, "rb") as file:
        data = file.read()
    before = describe(target)
    for size in [*range(0, len(data), 512), 100, 700, len(data) - 1]:
        result = run_import("--delete", "-", target, input=data[:size])
        assert b"not a complete" in result.stderr, (size, result)
    assert describe(target) == before


def tar(*members):
    types = {"f": tarfile.REGTYPE, "d": tarfile.DIRTYPE, "l": tarfile.SYMTYPE,
             "h": tarfile.LNKTYPE}
    with tarfile.open(fileobj=sys.stdout.buffer, mode="w|") as archive:
        for member in members:
            kind, name, text = (member + ":").split(":")[:3]
            info = tarfile.TarInfo(name)
            info.type = types[kind]
            info.mode = 0o750
            info.linkname = text if kind in "lh" else ""
            info.size = len(text) if kind == "f" else 0
            archive.addfile(info, io.BytesIO(text.encode()))


def many(root, count):
    for i in range(int(count)):
        os.makedirs(f"{root}/directory-{i // 100}", exist_ok=True)
        with open(f"{root}/directory-{i // 100}/file-{i}.conf", "w") as file:
            file.write(f"value {i}\n" * 20)


if __name__ == "__main__":
    {"same": same, "random": random_trees, "truncate": truncate, "tar": tar,
     "many": many}[sys.argv[1]](*sys.argv[2:])
