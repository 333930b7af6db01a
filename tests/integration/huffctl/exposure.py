"""Checks what an account can read while root changes a tree; see huffctl/secrets.sh.

Usage: exposure.py MOUNT LOCAL_DIRECTORY SCENARIO COMMAND
"""

import itertools
import os
import sqlite3
import sys
from pathlib import Path

sys.path.insert(0, sys.path[0] + "/../lib")
from accounts import APP, OTHER, access_of, acting_as, huffctl, huffctl_in_steps, revision, set_access

MOUNT, LOCAL = map(Path, sys.argv[1:3])
SCENARIO, COMMAND = sys.argv[3:]
NAMES = (f"{SCENARIO}.{COMMAND}.{i}" for i in itertools.count())
TTL = "user.huffleraft.ttl"
EDITS_MAX = 128  # In one transaction.


def prepare(make_wanted, make_present):
    """Returns a directory, and the arguments that change it from its present to its wanted state."""
    name = next(NAMES)
    shared, local = MOUNT / name, LOCAL / name
    shared.mkdir()
    local.mkdir()
    if COMMAND == "import":
        make_wanted(local)
        make_present(shared)
        return shared, ["import", "--delete", local, shared]
    make_wanted(shared)
    before = revision(MOUNT)
    make_present(shared)
    revert = ["revert", "--yes", "--to", before, shared]
    if COMMAND == "revert":
        return shared, revert
    if COMMAND == "undo":
        return shared, ["undo", "--yes", shared, f"{before + 1}..{revision(MOUNT)}"]
    deploy = ["deploy", "run", "--once", shared, local]
    huffctl(*deploy)
    huffctl(*revert)
    return local, deploy


def create(path, value, access):
    path.unlink(missing_ok=True)
    path.write_text(value)
    set_access(path, access)


# ---- Open files ----


def open_files():
    is_past = COMMAND != "import"
    # The present access, the wanted access, and whether the file gets a new inode.
    cases = [
        ((0, 0, 0o644), (0, 0, 0o600), True),
        ((0, 0, 0o644), (0, 0, 0o640), True),
        ((0, APP, 0o644), (0, APP, 0o604), True),
        ((0, 0, 0o644), (0, APP, 0o604), True),
        ((0, APP, 0o640), (0, APP, 0o600), True),
        ((0, APP, 0o640), (0, OTHER, 0o640), True),
        ((APP, 0, 0o600), (0, 0, 0o600), True),
        ((APP, 0, 0o644), (0, 0, 0o644), is_past),
        ((0, APP, 0o664), (0, APP, 0o644), False),
        ((0, APP, 0o644), (0, OTHER, 0o644), False),
        ((0, 0, 0o644), (APP, 0, 0o644), False),
        ((0, APP, 0o640), (OTHER, APP, 0o640), False),
        ((APP, APP, 0o600), (APP, 0, 0o400), False),
    ]

    def make(top, column, value):
        for i, case in enumerate(cases):
            create(top / str(i), value, case[column])

    top, arguments = prepare(lambda top: make(top, 1, "new"), lambda top: make(top, 0, "old"))
    with acting_as(APP):
        files = [open(top / str(i)) for i in range(len(cases))]
    huffctl(*arguments)
    for file, (_, wanted, is_replaced) in zip(files, cases):
        assert file.read() == ("old" if is_replaced else "new"), file.name
        assert (Path(file.name).read_text(), access_of(file.name)) == ("new", wanted), file.name


def equal_substitute():
    top, arguments = prepare(
        lambda top: create(top / "key", "same", (0, 0, 0o644)),
        lambda top: create(top / "key", "same", (APP, APP, 0o644)),
    )
    with acting_as(APP):
        fd = os.open(top / "key", os.O_WRONLY)
    huffctl(*arguments)
    os.write(fd, b"evil")
    assert (top / "key").read_text() == "same"


def many_keys():
    def make(top, value, access):
        for i in range(100):
            create(top / str(i), value, access)

    top, arguments = prepare(lambda top: make(top, "new", (0, 0, 0o644)), lambda top: make(top, "old", (APP, APP, 0o664)))
    os.chown(top / "0", 0, APP)  # Any change of the owner ends a TTL.
    os.setxattr(top / "0", TTL, b"1h")
    huffctl(*arguments, "--atomic")
    assert ((top / "0").read_text(), os.getxattr(top / "0", TTL)) == ("new", b"3600s")


def open_database():
    def change(top, script, access):
        database = sqlite3.connect(top / "db")
        database.executescript(script)
        database.close()
        set_access(top / "db", access)

    top, arguments = prepare(
        lambda top: change(top, "create table t(v); insert into t values (1)", (0, 0, 0o600)),
        lambda top: change(top, "update t set v = 2", (APP, APP, 0o644)),
    )
    database = sqlite3.connect(top / "db")
    assert database.execute("select v from t").fetchall() == [(2,)]
    huffctl(*arguments)
    assert database.execute("select v from t").fetchall() == [(1,)]


# ---- Directories ----


def can_read(uid, path):
    try:
        with acting_as(uid):
            return path.read_text() != ""
    except (PermissionError, FileNotFoundError):
        return False


def hides_old(directory):
    return not can_read(OTHER, directory / "old")


def hides_new(directory):
    return not can_read(APP, directory / "new")


def serves_app(directory):
    return can_read(APP, directory / "kept")


def is_sticky_for_new(directory):
    return not (directory / "new").exists() or access_of(directory)[2] & 0o1000


def directories():
    # An undo applies a mode that both gives and takes at once.
    in_two_steps = [hides_old] if COMMAND != "undo" else []
    # The present access, the wanted access, and what must hold at each step.
    cases = [
        ((0, 0, 0o700), (0, 0, 0o755), [hides_old]),
        ((0, 0, 0o700), (0, 0, 0o1777), [hides_old]),
        ((0, 0, 0o700), (0, OTHER, 0o750), [hides_old]),
        ((0, 0, 0o700), (OTHER, 0, 0o700), [hides_old]),
        ((0, APP, 0o750), (0, 0, 0o755), [hides_old, serves_app]),
        ((0, APP, 0o770), (0, APP, 0o755), [serves_app] + in_two_steps),
        ((0, APP, 0o770), (0, OTHER, 0o755), [serves_app]),
        ((0, APP, 0o750), (0, APP, 0o705), [hides_new] + in_two_steps),
        ((0, APP, 0o770), (0, APP, 0o1777), [is_sticky_for_new] + in_two_steps),
        ((0, 0, 0o755), (0, 0, 0o700), [hides_new]),
        ((APP, 0, 0o700), (0, 0, 0o700), [hides_new]),
        ((APP, APP, 0o700), (0, APP, 0o750), [serves_app]),
        ((0, APP, 0o750), (APP, APP, 0o700), [serves_app]),
    ]

    def make(top, column, name, fillers):
        for i, case in enumerate(cases):
            directory = top / f"d{i}"
            directory.mkdir(exist_ok=True)
            (directory / "new").unlink(missing_ok=True)
            for file in name, "kept":
                (directory / file).write_text(file)
            set_access(directory, case[column])
        # These edits end a transaction between the new files and the removals.
        for i in range(fillers):
            (top / f"filler{i}").write_text(f"{name} {i}")

    fillers = EDITS_MAX if COMMAND != "deploy" else 0
    top, arguments = prepare(lambda top: make(top, 1, "new", fillers), lambda top: make(top, 0, "old", fillers))

    assert can_read(OTHER, top / "d9" / "old") and can_read(APP, top / "d9" / "old"), "an open file is hidden"

    def check(step):
        for i, (_, _, conditions) in enumerate(cases):
            for condition in conditions:
                assert condition(top / f"d{i}"), (step, i, condition.__name__)

    steps, status, output = huffctl_in_steps("" if COMMAND == "deploy" else '"op":', arguments, check)
    assert status == 0 and steps > 1, (steps, output)
    for i, (_, wanted, _) in enumerate(cases):
        assert (access_of(top / f"d{i}"), sorted(os.listdir(top / f"d{i}"))) == (wanted, ["kept", "new"]), i


globals()[SCENARIO]()
