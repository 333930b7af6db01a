"""Kills huffctl import or revert after each of its transactions in turn.

import_kills.py MOUNT COMMAND QUOTA [SEED...]

COMMAND is import or revert, and QUOTA is roomy or tight. Each SEED gives random
changes to undo; without any, there is one fixed set. No kill may lose contents
that both trees have, and a repeat must give the right tree. After a run that
was not killed, the printed command must undo it.
"""

import hashlib
import json
import os
import random
import re
import shlex
import signal
import subprocess
import sys
import tempfile

sys.path.insert(0, sys.path[0] + "/../lib")
from import_trees import MIB, describe, paths_of, remove

MOUNT, COMMAND, QUOTA = sys.argv[1:4]
DIR = MOUNT + "/tree"


def write(path, size, seed):
    os.makedirs(os.path.dirname(path), exist_ok=True)
    with open(path, "wb") as file:
        file.write(random.Random(seed).randbytes(size))


def build(root):
    sizes = {"data/large": MIB + 1, "left/half": 600000, "right/half": 600000,
             "log": 500, "log.1": 600, "log.2": 700, "file": MIB + 2,
             "dir/inner": 5000, "linked": 3000, "lost": MIB + 3, "program": 900,
             "shared": 800}
    sizes.update({f"data/{i}": 100 + i % 3 for i in range(70)})
    sizes.update({f"{side}/{i}": 50 for side in ("left", "right")
                  for i in range(3)})
    for name, size in sizes.items():
        write(f"{root}/{name}", size, name)
    os.chmod(root + "/program", 0o755)
    os.link(root + "/linked", root + "/data/link")


def swap(one, other):
    for old, new in (one, "swap"), (other, one), ("swap", other):
        os.rename(old, new)


def change():
    os.rename("data", "data.old")
    swap("left", "right")
    for old, new in ("log.2", "log.3"), ("log.1", "log.2"), ("log", "log.1"):
        os.rename(old, new)
    write("./log", 10, "new")
    os.mkdir("new")
    os.rename("file", "new/file")
    os.rename("new", "file")
    os.rename("dir/inner", "inner")
    os.rmdir("dir")
    os.rename("inner", "dir")
    swap("program", "linked")
    write("./lost", MIB + 3, "other")
    write("./extra/file", 4000, "extra")
    os.link("shared", "extra/link")
    os.chmod("shared", 0o600)


def change_randomly(seed):
    rng = random.Random(seed)
    for step in range(rng.choice([5, 15, 40])):
        paths = paths_of(".")[1:]
        few = [path for path in paths if not path[-2:].strip("/").isdigit()]
        one, other = (rng.choice(rng.choice([few, few, paths])) for _ in "ab")
        new = f"{os.path.dirname(other)}/new{step}"
        if (other + "/").startswith(one + "/") or one.startswith(other + "/"):
            continue
        kind = rng.choice(["move", "swap", "swap", "replace", "wrap", "link",
                           "copy", "write", "mode"])
        if kind == "move":
            os.rename(one, new)
        elif kind == "swap":
            swap(one, other)
        elif kind == "replace" and len(paths_of(other)) < 20:
            remove(other)
            os.rename(one, other)
        elif kind == "wrap":
            os.rename(one, "swap")
            os.mkdir(one)
            os.rename("swap", one + "/wrapped")
        elif kind == "link" and os.path.isfile(one):
            os.link(one, new)
        elif kind == "copy" and os.path.isfile(one):
            subprocess.run(["cp", one, new], check=True)
            os.unlink(one)
        elif kind == "mode":
            os.chmod(one, rng.choice([0o700, 0o777]))
        elif kind == "write" and os.path.isfile(one):
            write(one, rng.choice([10, 700000, MIB + 9]), step)


def contents(root):
    found = set()
    for path in paths_of(root):
        if os.path.isfile(path):
            with open(path, "rb") as file:
                found.add(hashlib.sha1(file.read()).digest())
    return found


def status(key):
    with open(MOUNT + "/.status.json", encoding="utf-8") as file:
        return json.load(file)[key]


def huffctl(arguments, kill_after=0):
    environment = dict(os.environ, TXN_POINT=str(2 * kill_after),
                       TXN_HOOK="kill -KILL $HUFFCTL_PID $PPID")
    if kill_after:
        environment["LD_PRELOAD"] = os.environ["TOOLS"] + "/txnhook.so"
    return subprocess.run([os.environ["HUFFCTL"], *arguments], env=environment,
                          capture_output=True, text=True, check=False)


def complete(arguments):
    result = huffctl(arguments)
    assert result.returncode == 0, result.stderr


def undoable(tree, has_links):
    """Leaves out the times of directories, which an undo does not restore."""
    return {str((name, access, value and mtime, value, xattrs, has_links and link))
            for name, (*access, mtime, value, xattrs, link) in tree.items()}


def undo(advice, spoilt):
    """Runs the printed command, if anything was destroyed."""
    assert "--dry-run" not in advice, advice
    for command in re.findall("To undo this, run: huffctl (.*)", advice):
        result = huffctl([*shlex.split(command), "--yes"])
        if result.returncode == 8 and "another hard link" in result.stderr:
            return
        assert result.returncode == 0, result.stderr
        has_links = "separate file" not in result.stderr
        wrong = undoable(describe(DIR), has_links) ^ undoable(spoilt, has_links)
        assert not wrong, sorted(wrong)


def kill_once(source, spoil, number):
    """Returns whether the command had that many transactions."""
    arguments = ["import", "--delete", source, DIR]
    if COMMAND == "revert":
        with open(MOUNT + "/.revision", encoding="utf-8") as file:
            arguments = ["revert", "--yes", "--to", file.read().strip(), DIR]
    used = status("used_bytes")
    os.chdir(DIR)
    spoil()
    os.chdir("/")
    if QUOTA == "tight":
        os.truncate(MOUNT + "/filler",
                    status("quota_bytes") - max(used, status("used_bytes")))
    shared = contents(source) & contents(DIR)
    spoilt = describe(DIR)
    result = huffctl(arguments, number)
    # Contents that must be copied need room twice.
    refused = "would reach" in result.stderr and len(sys.argv) > 4
    assert refused or result.returncode in (0, -signal.SIGKILL), result.stderr
    assert shared <= contents(DIR) | held(), f"lost at {number}"
    if result.returncode == 0 and QUOTA == "roomy":
        undo(result.stderr, spoilt)
    if refused:
        print("refused")
        os.truncate(MOUNT + "/filler", 0)
    complete(arguments)
    assert describe(source) == describe(DIR), f"wrong after {number}"
    assert not [name for name in os.listdir(MOUNT) if "keep" in name]
    os.truncate(MOUNT + "/filler", 0)
    for name in os.listdir(MOUNT):
        if name.startswith(".huffctl-import-"):
            os.unlink(f"{MOUNT}/{name}")
    return result.returncode == -signal.SIGKILL


def held():
    return set().union(*(contents(f"{MOUNT}/{name}")
                         for name in os.listdir(MOUNT) if "keep" in name))


def main():
    write(MOUNT + "/filler", 0, 0)
    with tempfile.TemporaryDirectory() as source:
        build(source)
        complete(["import", "--delete", source, DIR])
        for seed in sys.argv[4:] or [None]:
            print("seed", seed, flush=True)
            number = 1
            while kill_once(source, lambda seed=seed: change_randomly(seed)
                            if seed else change(), number):
                number += 1
            print(number - 1, "kills")
            assert seed or number > 4
            # A full history would drop versions that the next round needs.
            complete(["history", "forget", "--mount", MOUNT, "--before", "now"])


main()
