"""An account changes its own directory at one step of root's huffctl, for each step in turn.

Usage: interference.py MOUNT LOCAL_DIRECTORY SCENARIO

A step is a system call that names one of the account's files, all of which have MARK in
their names. A scenario gets a new directory in the mount and a local one. It returns
huffctl's arguments, and what the account does.
"""

import contextlib
import ctypes
import itertools
import os
import select
import shutil
import subprocess
import sys
from pathlib import Path

sys.path.insert(0, sys.path[0] + "/../lib")
from accounts import APP, acting_as, huffctl, huffctl_in_steps, revision

MOUNT, LOCAL, SCENARIO = Path(sys.argv[1]), Path(sys.argv[2]), sys.argv[3]
MARK = "_x_"
DIR, FILE, EXTRA, CLOSED = (MARK + name for name in ("dir", "file", "extra", "closed"))
OUTSIDE = LOCAL / f"{SCENARIO}.outside"
SECRET = "only-for-root"
AS_APP = f"setpriv --reuid {APP} --regid {APP} --clear-groups"
IN_ALL_EVENTS = 0xFFF
ALWAYS_SUCCEED = "deploy_busy", "snapshot_save", "snapshot_rotate"


def fill(top, value, *paths):
    """Writes files that belong to the account, as do their directories."""
    top.mkdir(exist_ok=True)
    os.chown(top, APP, APP)
    with acting_as(APP):
        for path in paths or [f"{DIR}/{FILE}"]:
            (top / path).parent.mkdir(parents=True, exist_ok=True)
            (top / path).write_text(value)


@contextlib.contextmanager
def account_in(directory):
    """Stands for a process of the account that got there while the path was open to it."""
    os.chdir(directory)
    with acting_as(APP):
        yield


def link_for(path):
    def act():
        with account_in(path.parent):
            os.rename(path.name, "moved")
            os.symlink(OUTSIDE, path.name)

    return act


def secret_for(path):
    """Creates a like file or tree that is closed to the account, which exchanges the two."""
    closed = path.parent / CLOSED
    subprocess.run(["cp", "-r", path, closed], check=True)
    for file in filter(Path.is_file, [closed, *closed.rglob("*")]):
        file.write_text(SECRET)
    closed.chmod(0o700)

    def act():
        with account_in(path.parent):
            os.rename(path.name, "moved")
            os.rename(CLOSED, path.name)
            os.rename("moved", CLOSED)

    return act


# ---- import, revert and undo ----


def import_source(shared, local):
    fill(local, "new")
    return ["import", local, shared], link_for(local / DIR)


def import_closed(shared, local):
    fill(local, "new")
    return ["import", local, shared], secret_for(local / DIR)


def import_target(shared, local):
    fill(local, "new")
    fill(shared, "old", f"{DIR}/{FILE}", f"{DIR}/{EXTRA}")
    return ["import", "--delete", local, shared], link_for(shared / DIR)


def revert(shared, _local):
    fill(shared, "old")
    before = revision(MOUNT)
    fill(shared, "new", f"{DIR}/{FILE}", f"{DIR}/{EXTRA}")
    return ["revert", "--yes", "--to", before, shared], link_for(shared / DIR)


def undo(shared, _local):
    fill(shared, "old", "other")
    first = revision(MOUNT) + 1
    fill(shared, "new")
    return ["undo", "--yes", shared, f"{first}..{revision(MOUNT)}"], link_for(shared / DIR)


# ---- Deployments ----


def deploy(shared, directory, *options):
    return ["deploy", "run", "--once", shared, directory, *options]


def deploy_checked(shared, directory):
    """The check runs as the account, and publishes the files that it can read."""
    return deploy(shared, directory, "--check", f"{AS_APP} grep -rs '' . >{shared}/seen; true")


def deploy_directory(shared, local):
    fill(shared, "new")
    fill(local / "app", "old")
    return deploy_checked(shared, local / "app"), link_for(local / "app" / DIR)


def deploy_candidate(shared, local):
    """An earlier check has left a candidate, which has one file too many and lacks one."""
    candidate = local / ".app.deploy/candidate"
    fill(shared, "new", "other")
    fill(local / "app", "old", f"{DIR}/{EXTRA}")
    candidate.parent.mkdir()
    fill(candidate, "old")
    candidate.parent.chmod(0o700)
    return deploy_checked(shared, local / "app"), link_for(candidate / DIR)


def deploy_closed_file(shared, local):
    fill(shared, "new", "other")
    fill(local / "app", "old", FILE)
    return deploy_checked(shared, local / "app"), secret_for(local / "app" / FILE)


def deploy_closed_tree(shared, local):
    fill(shared, "new", "other")
    fill(local / "app", "old", f"{DIR}/sub/file")
    return deploy_checked(shared, local / "app"), secret_for(local / "app" / DIR)


def deploy_saved_link(shared, local):
    """The switch saves a link, and then a new local file of the directory that replaces it."""
    fill(shared, "new", f"{DIR}/{EXTRA}")
    fill(local / "app", "old", "other")
    (local / "app" / DIR).symlink_to(OUTSIDE)

    def act():
        with account_in(local / "app"), contextlib.suppress(PermissionError):
            Path(DIR, EXTRA).write_text("planted")

    return deploy(shared, local / "app"), act


def deploy_rollback(shared, local):
    """A rollback prunes the saved copies, among them a directory of the account."""
    saved = local / ".app.deploy/saved/0001"
    fill(shared, "new", "fatal")
    saved.mkdir(parents=True)
    fill(saved / "sub", "old", f"{DIR}/{DIR}/{FILE}")
    (local / ".app.deploy").chmod(0o700)
    return deploy(shared, local / "app", "--reload", "test ! -e fatal"), link_for(saved / "sub" / DIR)


def deploy_sticky_parent(shared, local):
    local.chmod(0o1777)
    fill(shared, "new", "other")
    fill(local / DIR, "old", "other")
    return deploy(shared, local / DIR, "--check", "ls", "--reload", "ls"), link_for(local / DIR)


def deploy_remove(shared, local):
    """The account has been given the deployment's parent."""
    fill(shared, "new", "other")
    huffctl(*deploy(shared, local / DIR))
    os.chown(local, APP, APP)
    return ["deploy", "remove", "--mount", MOUNT, local / DIR], link_for(local / f".{DIR}.deploy")


def deploy_busy(shared, local):
    """A service opens a directory that it has filled, closes an empty one, and replaces a file."""
    fill(shared, "new", "other")
    fill(local / "app", "old")
    with acting_as(APP):
        (local / "app" / DIR).chmod(0o700)
        (local / "app" / EXTRA).mkdir()

    def act():
        with account_in(local / "app"):
            os.chmod(DIR, 0o755)
            os.chmod(EXTRA, 0o700)
            Path("next").touch(0o600)
            os.rename("next", f"{DIR}/{FILE}")

    return deploy_checked(shared, local / "app"), act


# ---- Backups and leave ----


def link_once_used(directory):
    """Until huffctl has opened its operand, a link there counts as root's own choice."""

    def act():
        if len(os.listdir(directory)) > 1:
            link_for(directory)()

    return act


def snapshot_save(_shared, local):
    fill(local, "old")
    return ["snapshot", "save", "--mount", MOUNT, local / DIR / FILE], link_once_used(local / DIR)


def snapshot_rotate(_shared, local):
    fill(local, "old")
    return ["snapshot", "rotate", "--mount", MOUNT, local / DIR], link_once_used(local / DIR)


def leave(_shared, local):
    """The data directory belongs to the account."""
    huffctl("snapshot", "save", "--mount", MOUNT, local / "backup")
    data = local / "data"
    data.mkdir()
    os.chown(data, APP, APP)
    huffctl("snapshot", "restore", local / "backup", "--data-dir", data)
    return ["leave", "--yes", "--force", "--config", local / "node.conf", "--data-dir", data], link_for(data / "db-1")


# ---- The runs ----


def watch_outside():
    """Returns a descriptor that becomes readable if anything there is opened or changed."""
    OUTSIDE.mkdir(0o700)
    (OUTSIDE / DIR).mkdir()
    for name in FILE, "CURRENT":
        (OUTSIDE / name).write_text(SECRET)
    libc = ctypes.CDLL(None)
    fd = libc.inotify_init()
    assert libc.inotify_add_watch(fd, bytes(OUTSIDE), IN_ALL_EVENTS) > 0
    return fd


def readable_secrets(directory):
    """Returns the files in which the account finds the secret."""
    search = subprocess.run([*AS_APP.split(), "grep", "-rl", SECRET, directory], capture_output=True, text=True)
    errors = [line for line in search.stderr.splitlines() if not line.endswith(": Permission denied")]
    assert search.returncode in (0, 1, 2) and not errors, search
    return search.stdout.splitlines()


def assert_search_finds_secret():
    planted = MOUNT / f"{SCENARIO}.planted" / FILE
    planted.parent.mkdir()
    planted.write_text(SECRET)
    assert readable_secrets(planted.parent) == [str(planted)]
    shutil.rmtree(planted.parent)


def run(step, events):
    """Returns the result of huffctl_in_steps(), and whether the account could act."""
    shared, local = MOUNT / f"{SCENARIO}.{step}", LOCAL / f"{SCENARIO}.{step}"
    shared.mkdir()
    local.mkdir()
    arguments, act = globals()[SCENARIO](shared, local)
    has_acted = False

    def before_step(n):
        nonlocal has_acted
        if n == step:
            with contextlib.suppress(FileNotFoundError):
                act()
                has_acted = True
            os.chdir("/")

    steps, status, output = huffctl_in_steps("CURRENT" if SCENARIO == "leave" else MARK, arguments, before_step)
    assert status == 0 if SCENARIO in ALWAYS_SUCCEED else status < 128, (step, status, output)
    assert not select.select([events], [], [], 0)[0], (step, "touched", os.read(events, 4096), output)
    leaked = readable_secrets(shared)
    assert not leaked, (step, "leaked", leaked)
    shutil.rmtree(local)
    return steps, status, output, has_acted


def main():
    assert_search_finds_secret()
    events = watch_outside()
    actions = 0
    for step in itertools.count(1):
        steps, status, output, has_acted = run(step, events)
        actions += has_acted
        if steps < step:
            break
    # The last run was undisturbed.
    assert "taken back" in output if SCENARIO == "deploy_rollback" else status == 0, output
    assert actions > 0
    print(f"the account has acted at {actions} of {steps} steps")


main()
