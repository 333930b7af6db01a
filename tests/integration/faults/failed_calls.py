"""Fails each system call of a huffctl command in turn, and kills each of its children.

The command must then exit with a status other than 0, or do and print exactly what it
does undisturbed. get must never exit with 1, which means a missing key.

Usage: failed_calls.py MOUNT WORK SCENARIO error|kill
"""

import itertools
import os
import re
import signal
import stat
import subprocess
import sys

MOUNT, WORK, SCENARIO, FAULT = sys.argv[1:]
FAIL_CALL = os.environ["TOOLS"] + "/fail_call"
NEVER = 10**9

FILES = """mkdir sub; echo 1 >sub/key; echo 1 >linked; ln linked twin; ln -s sub link
    printf '#!/bin/sh\\n1' >script; echo 1 >same; setfattr -n user.a -v 1 same sub/key
    echo 1 >lease; setfattr -n user.huffleraft.ttl -v 1d lease"""
MISTAKE = """rm -r sub; echo 2 >linked; printf '#!/bin/sh\\n2' >script; mv same moved
    echo 2 >lease; echo 2 >new-lease; setfattr -n user.huffleraft.ttl -v 1d new-lease"""
SOURCE = f"""[ -e {WORK}/source ] || (mkdir {WORK}/source; cd {WORK}/source; echo 1 >moved
    printf '#!/bin/sh\\n2' >script; echo 2 >linked; ln -s moved link; setfattr -n user.a -v 2 moved
    head -c 1100000 /dev/zero | tr '\\0' x >large; tar -cf ../source.tar --xattrs .)"""
DATABASE = "printf %512s 0 >db"

# name: the files, the change to reverse, what follows it, the arguments, and their status.
# The commands run in the files' directory, and {alias} is a symbolic link to that.
SCENARIOS = {
    "import": (FILES, SOURCE, ":", "import --delete {work}/source .", 0),
    "archive": (":", SOURCE, ":", "import - dir", 0),
    "relative": (":", SOURCE, ":", "import {work}/source {alias}/dir", 0),
    "revert": (FILES, MISTAKE, ":", "revert --yes . --to {before}", 0),
    "revert_wal": (DATABASE + "; echo 1 >db-wal", "rm db db-wal", ":", "revert --yes db --to {before}", 1),
    "undo": (FILES, MISTAKE, "echo 3 >later", "undo --yes . {range}", 0),
    "undo_link": ("echo 1 >a; ln a b", "echo 2 >a; rm a", ":", "undo --yes --removed . {range}", 0),
    "undo_wal": (DATABASE, "printf %512s 1 >db", "echo 2 >db-wal", "undo --yes . {range}", 8),
    "undo_commit": (":", "sqlite3 db 'create table t(x)'; rm db", ":", "undo --yes --removed . {range}", 0),
    "get": (FILES, ":", ":", "get sub/key", 0),
    "get_tree": (FILES, ":", ":", "get -r .", 0),
    "list": ("echo 0 >log", "for i in $(seq 25); do echo $i >>log; sleep 0.12; done", ":", "undo -n 1 log", 0),
}


def revision():
    with open(MOUNT + "/.revision") as f:
        return int(f.read())


class Scene:
    """A new directory with the scenario's files."""

    numbers = itertools.count()

    def __init__(self):
        files, mistake, later, arguments, _ = SCENARIOS[SCENARIO]
        self.name = f"{SCENARIO}-{FAULT}-{next(self.numbers)}"
        self.path = self.cwd = f"{MOUNT}/{self.name}"
        os.mkdir(self.path)
        os.symlink(self.path, f"{WORK}/to-{self.name}")
        if "{alias}" in arguments:
            self.cwd = WORK
        before = self.shell(files)
        last = self.shell(mistake)
        self.revision = self.shell(later)
        self.inodes = {name: st.st_ino for name, st in self.entries()}
        self.arguments = arguments.format(
            work=WORK, alias="to-" + self.name, before=before, range=f"{before + 1}..{last}"
        ).split()

    def shell(self, script):
        subprocess.run(["sh", "-ec", script], cwd=self.path, check=True)
        return revision()

    def entries(self):
        for parent, directories, files in os.walk(self.path):
            for name in directories + files:
                path = os.path.join(parent, name)
                yield path, os.lstat(path)

    def describe(self, path, st):
        value = None
        if stat.S_ISLNK(st.st_mode):
            value = os.readlink(path)
        elif stat.S_ISREG(st.st_mode):
            with open(path, "rb") as f:
                value = hash(f.read()), [(x, os.getxattr(path, x)) for x in os.listxattr(path)]
        # A running script must not be overwritten in place.
        is_in_place = path.endswith("/script") and self.inodes.get(path) == st.st_ino
        return os.path.relpath(path, self.path), st.st_mode, st.st_nlink, value, is_in_place

    def run(self, n):
        """Returns the status, standard error, and all that must be right with status 0."""
        archive = WORK + "/source.tar" if SCENARIO == "archive" else os.devnull
        command = [FAIL_CALL, str(n), FAULT, os.environ["HUFFCTL"], *self.arguments]
        with open(archive, "rb") as stdin:
            result = subprocess.run(
                command, cwd=self.cwd, stdin=stdin, capture_output=True, text=True, timeout=120
            )
        # The time zone's file and the user database are libc's business.
        # If huffctl cannot tell that its zone is the daemon's, it adds the offset.
        output = re.sub(r"(?<=:)\d\d[+-]\d{4}|\d+|root", "N", result.stdout.replace(self.name, "DIR"))
        files = sorted(self.describe(*entry) for entry in self.entries())
        return result.returncode, result.stderr, (output.split(), files)


def has_crashed(n, status, errors):
    """Returns whether run `n` has ended by a signal that no failed call justifies."""
    if status < 128:
        return False
    if FAULT == "kill":
        return True
    if status == 128 + signal.SIGABRT and ": check failed: " in errors:
        return False
    # The dynamic linker crashes if its first mmap fails, whatever the arguments are.
    version = subprocess.run([FAIL_CALL, str(n), FAULT, os.environ["HUFFCTL"], "--version"], capture_output=True)
    return version.returncode != status


def main():
    scene = Scene()
    status, errors, expected = scene.run(NEVER)
    if status != SCENARIOS[SCENARIO][-1]:
        sys.exit(f"undisturbed, the command exits with {status}: {errors}")
    can_succeed = status == 0
    wrong = 0
    for n in itertools.count(1):
        if revision() != scene.revision:
            scene.shell("rm -rf ./*")
            scene = Scene()
        status, errors, result = scene.run(n)
        if "fail_call: " not in errors:
            break
        denies_key = status == 1 and SCENARIO.startswith("get") and n > 1  # The first call is execve.
        is_wrong = status == 0 and (result != expected or not can_succeed)
        if has_crashed(n, status, errors) or denies_key or is_wrong:
            wrong += 1
            print(f"run {n} exits with {status}: {errors}found {result}\nexpected {expected}")
    print(f"{n - 1} runs, {wrong} wrong")
    sys.exit(wrong > 0 or n < 5)


main()
