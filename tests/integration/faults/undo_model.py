"""Mixes a mistake with other work, undoes it, and checks every path.

undo_model.py MOUNT OTHER_MOUNT FIRST_SEED ROUNDS

The mistake is made through MOUNT, whose node is n1. Others work through
OTHER_MOUNT before, during and after it. The model is a picture of the tree after
each operation. With an even seed, the others stay off the mistake's paths. With
every seventh, the tree is larger, and the first undo is killed half-way.
"""

import collections
import functools
import os
import random
import shutil
import signal
import stat
import subprocess
import sys

MOUNT, OTHER_MOUNT = sys.argv[1:3]
Entry = collections.namedtuple("Entry", "mode owner contents note inode")
NAMES = "abcdefgh"
KINDS = ["write", "write", "append", "save", "create", "create", "mkdir", "symlink",
         "remove", "remove", "rename", "rename", "rename", "chmod", "chown", "xattr"]


def is_below(path, top):
    return (path + "/").startswith(top + "/")


def is_related(path, paths):
    return any(is_below(path, other) or is_below(other, path) for other in paths)


@functools.cache
def entry_of(path, mode, owner, inode, _ctime):
    contents = note = None
    if stat.S_ISLNK(mode):
        contents = os.readlink(path)
    elif "user.note" in os.listxattr(path):
        note = os.getxattr(path, "user.note")
    if stat.S_ISREG(mode):
        with open(path, encoding="ascii") as file:
            contents = file.read()
    return Entry(mode, owner, contents, note, inode)


def picture(mount, name):
    """Reads the node that has made the last change, without round trips."""
    root = f"{mount}/.stale/{name}"
    tree = {}
    for top, dirs, files in os.walk(root):
        for path in (f"{top}/{entry}" for entry in dirs + files):
            st = os.lstat(path)
            tree[os.path.relpath(path, root)] = entry_of(
                path, st.st_mode, st.st_uid, st.st_ino, st.st_ctime_ns)
    return tree


def differences(old, new):
    return {path for path in old.keys() | new.keys() if old.get(path) != new.get(path)}


def same(one, other):
    """Ignores the inode."""
    return (one and one[:-1]) == (other and other[:-1])


def contents_of(tree):
    return {entry.contents for entry in tree.values()} - {None}


def size_of(entry):
    return len(entry.contents or "") if entry else 0


def revision():
    with open(MOUNT + "/.revision", encoding="ascii") as file:
        return int(file.read())


def write(path, text, mode="w"):
    with open(path, mode, encoding="ascii") as file:
        file.write(text)


class Round:
    def __init__(self, seed):
        self.seed = seed
        self.rng = random.Random(seed)
        self.dir = f"round{seed}"
        self.steps = []
        self.tree = {}
        self.wanted = {}  # Each path of the mistake, as it was before.
        self.spoilt = {}  # As the mistake has left it.
        self.overtaken = set()  # Others have changed it since.
        self.disputed = set()  # Those, and the changes above and below them.
        self.gained = set()  # The mistake has made a file there, or moved one there.
        self.shortened = set()  # Or removed.
        self.temporary = set()  # Its new file there has replaced another, as in a save.
        self.renames = []
        self.named = []  # The operands of the mistake's operations.
        self.theirs = set()  # The contents that others have written.
        self.revoked = set()  # And those that they have destroyed.

    def choose(self):
        """Returns a valid operation, or None."""
        kind = self.rng.choice(KINDS)
        paths = sorted(path for path in self.tree if not path[-1].isdigit())
        dirs = [""] + [p + "/" for p in paths if stat.S_ISDIR(self.tree[p].mode)]
        new = self.rng.choice(dirs) + self.rng.choice(NAMES)
        if kind in ("create", "mkdir", "symlink"):
            return None if new in self.tree else (kind, new)
        path = self.rng.choice(paths) if paths else None
        if path is None or (kind == "chown" and os.geteuid() != 0):
            return None
        mode = self.tree[path].mode
        if kind == "rename":
            is_blocked = new in self.tree and (stat.S_ISDIR(mode) or new + "/" in dirs)
            return None if is_blocked or is_below(new, path) else (kind, path, new)
        if kind in ("write", "append", "save"):
            return (kind, path) if stat.S_ISREG(mode) else None
        return None if stat.S_ISLNK(mode) and kind != "remove" else (kind, path)

    def perform(self, mount, kind, *paths):
        path = f"{mount}/{self.dir}/{paths[0]}"
        step = len(self.steps)
        text = f"{step:04}\n"
        if kind in ("write", "create", "append"):
            write(path, text, "a" if kind == "append" else "w")
        elif kind == "save":
            write(f"{path}.{step}", text)
            os.rename(f"{path}.{step}", path)
        elif kind == "mkdir":
            os.mkdir(path)
        elif kind == "symlink":
            os.symlink(f"{step:04}", path)
        elif kind == "rename":
            os.lstat(path)  # Avoids the ESTALE that docs/reference/kernel.md describes.
            os.rename(path, f"{mount}/{self.dir}/{paths[1]}")
        elif kind == "remove":
            (shutil.rmtree if os.path.isdir(path) else os.unlink)(path)
        elif kind == "chmod":
            os.chmod(path, os.stat(path).st_mode ^ 1 << step % 6)
        elif kind == "chown":
            os.chown(path, 1000 + step, -1)
        else:
            os.setxattr(path, "user.note", text.encode())

    def step(self, is_mistake):
        operation = self.choose()
        while operation is None:
            operation = self.choose()
        if not is_mistake and self.seed % 2 == 0 and \
                any(is_related(path, self.wanted) for path in operation[1:]):
            return
        mount = MOUNT if is_mistake else OTHER_MOUNT
        self.perform(mount, *operation)
        self.steps.append(("mistake" if is_mistake else "other", *operation))
        old, self.tree = self.tree, picture(mount, self.dir)
        for path in differences(old, self.tree):
            if is_mistake:
                self.wanted.setdefault(path, old.get(path))
                self.temporary.discard(path)
                if size_of(self.tree.get(path)) < size_of(old.get(path)):
                    self.shortened.add(path)
                if path not in old:
                    self.gained.add(path)
                if path not in self.overtaken:
                    self.spoilt[path] = self.tree.get(path)
            elif is_related(path, self.wanted):
                self.disputed.add(path)
                self.overtaken |= {path} & self.wanted.keys()
        if is_mistake:
            self.named += operation[1:]
        if is_mistake and operation[0] == "rename":
            source, target = operation[1:]
            self.renames.append((source, target))
            if target in old and self.wanted[source] is None and source not in self.overtaken:
                self.temporary.add(source)
        if not is_mistake:
            self.theirs |= contents_of(self.tree) - contents_of(old)
            self.revoked |= contents_of(old) - contents_of(self.tree)

    def build(self):
        root = f"{OTHER_MOUNT}/{self.dir}"
        for top in "a", "a/a", "b":
            os.makedirs(f"{root}/{top}")
            many = range(140 if self.seed % 7 == 0 and top == "a/a" else 0)
            for name in ["c", "d", *many]:
                write(f"{root}/{top}/{name}", f"{top}/{name}")
        self.tree = picture(OTHER_MOUNT, self.dir)
        self.theirs = contents_of(self.tree)

    def undo(self, span, **environment):
        result = subprocess.run(
            [os.environ["HUFFCTL"], "undo", "--yes", "--node", "n1",
             f"{MOUNT}/{self.dir}", span],
            env=dict(os.environ, **environment), capture_output=True, text=True,
            check=False)
        self.steps.append(f"undo {span}: {result.returncode}\n{result.stdout}{result.stderr}")
        assert result.returncode in (0, 8, -signal.SIGKILL)
        return result

    def paths_after(self, word, text):
        return [[part[len(self.dir) + 1:] for part in line.split() if "/" in part]
                for line in text.splitlines() if line.startswith(word + " ")]

    def follow_rename(self, source, target):
        """What is in a directory that is renamed back needs no further check."""
        assert (target, source) in self.renames
        assert self.tree[source].inode == self.wanted[target].inode
        self.tree = {target + path[len(source):] if is_below(path, source) else path: entry
                     for path, entry in self.tree.items()}
        self.wanted = {path: entry for path, entry in self.wanted.items()
                       if not is_below(path, source) and not is_below(path, target)}

    def possible_copies(self, paths):
        """Returns the new files that may stay if these paths do not get their contents."""
        lost = {path for path in paths
                if self.wanted.get(path) and stat.S_ISREG(self.wanted[path].mode)}
        names = set(map(os.path.basename, lost))
        return {path for path in self.gained
                if lost & self.shortened or os.path.basename(path) in names}

    def entangled(self):
        """Returns the mistake's paths that depend on a disputed one."""
        found = set(self.disputed)
        while True:
            more = {path for path in self.wanted if is_related(path, found)}
            more.update(*(pair for pair in self.renames
                          if any(is_related(path, found) for path in pair)))
            more |= self.possible_copies(found)
            if more <= found:
                return found
            found |= more

    def renamed_back(self):
        """Returns the directories that were only renamed, and that others have moved back."""
        return [old for old, new in self.renames
                if sum(is_below(path, old) or is_below(path, new) for path in self.named) == 2
                and self.wanted.get(old) and old in self.tree
                and stat.S_ISDIR(self.tree[old].mode)
                and self.tree[old].inode == self.wanted[old].inode]

    def check(self, now, left):
        assert left <= self.entangled(), f"needlessly left: {left - self.entangled()}"
        for path in now.keys() | self.tree.keys() | self.wanted.keys():
            if path not in self.wanted or path in left | self.temporary or \
                    any(is_below(path, top) for top in self.renamed_back()):
                assert now.get(path) == self.tree.get(path), f"{path} has changed"
                continue
            assert same(now.get(path), self.wanted[path]), f"{path} is not restored"
            assert same(now.get(path), self.tree.get(path)) or \
                path not in self.overtaken or same(self.tree.get(path), self.spoilt[path]), \
                f"later work at {path} is lost"
        assert contents_of(self.tree) & self.theirs <= contents_of(now), "contents are lost"
        assert not contents_of(now) & self.revoked, "revoked contents are back"

    def run(self):
        self.build()
        for _ in range(6):
            self.step(False)
        first = revision() + 1
        self.step(True)
        for _ in range(self.rng.choice([0, 3, 8, 16])):
            self.step(self.rng.random() < 0.7)
        span = f"{first}..{revision()}"
        for _ in range(self.rng.choice([2, 8])):
            self.step(False)

        listed = ""
        if self.seed % 7 == 0:
            listed = self.undo(span, LD_PRELOAD=os.environ["TOOLS"] + "/txnhook.so",
                               TXN_POINT="2", TXN_HOOK="kill -KILL $HUFFCTL_PID $PPID").stdout
        result = self.undo(span)
        for pair in {tuple(p) for p in self.paths_after("rename", listed + result.stdout)}:
            self.follow_rename(*pair)
        left = {paths[0] for paths in self.paths_after("left", result.stderr)}
        assert (result.returncode == 8) == bool(left)
        self.check(picture(MOUNT, self.dir), left)
        end = revision()
        assert self.undo(span).returncode == result.returncode
        assert revision() == end, "a repeat has changed something"
        return len(self.wanted) - len(left), len(left)


def main():
    first, rounds = int(sys.argv[3]), int(sys.argv[4])
    totals = []
    for seed in range(first, first + rounds):
        one = Round(seed)
        try:
            totals.append(one.run())
        except BaseException as error:
            # Only the first lines of a failure are shown.
            print(f"seed {seed}: {error!r}", *one.steps, sep="\n", flush=True)
            raise
    restored, left = map(sum, zip(*totals))
    print(restored, "paths restored,", left, "left")
    assert restored > 0


main()
