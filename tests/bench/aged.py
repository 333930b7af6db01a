"""The measurements of run_aged.sh, as root and as an ordinary user. Two rules should hold:

1. Work on the present tree takes at most 3 times as long as in a new store, or 20 ms more.
2. Eight copies of a user's command delay root's cat by under a second, and cost nobody a lock.

Usage: aged.py NEW_MOUNT AGED_MOUNT ROUNDS AGE,... ROWS
"""

import contextlib
import re
import statistics
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from typing import NamedTuple

from ageing import USER, Store

COPIES = 8
ROW_S = 5  # A slower row gets fewer rounds.
CROWD_S = 2
REST_S = 12  # A node looks for something to compact every 10 s.
FROZEN_VIEW_S = 5.5  # After PAST_VIEW_MS, a frozen tree is read from the history.


class Row(NamedTuple):
    title: str
    script: str  # For sh in the directory app. $1 is an early revision, and $2 the user.
    uids: tuple = (0, USER)
    is_present: bool = True
    is_busy: bool = False  # Jobs pass through the queue meanwhile.
    is_frozen: bool = False  # It runs in a tree that was frozen a while ago.


def of_root(title, script):
    return Row(title, script, uids=(0,))


def of_history(title, script):
    return Row(title, script, uids=(0,), is_present=False)


ROWS = [
    Row("`stat` and `cat`", "stat busy && cat busy"),
    Row("Create, overwrite, `mv`, `rm`", "cd queue && echo >$$ && echo >$$ && mv $$ x$$ && rm x$$"),
    Row("`mkdir`, `flock`, `rmdir`", "mkdir queue/$$ && flock busy true && rmdir queue/$$"),
    Row("`ls` of the queue", "ls queue"),
    Row("`find`", "find ."),
    Row("`get`", "huffctl get busy"),
    Row("`put` and `delete`", "huffctl put queue/$$ v && huffctl delete queue/$$"),
    Row("`get -r` after expired keys", "huffctl get -r web"),
    Row("`get -r` of the idle queue", "huffctl get -r queue"),
    Row("`get -r` of the busy queue", "huffctl get -r queue", is_busy=True),
    Row("`lock` and `locks`", "huffctl lock lock$2 -- huffctl locks --mount .."),
    Row("`status` and `doctor`", "huffctl status --mount .. && huffctl doctor --mount .."),
    of_root("`txn`", """echo '{"put":[{"path":"t","value":""}]}' | huffctl txn --mount .."""),
    of_root("`import --dry-run`", "tar c key | huffctl import --dry-run --delete - queue"),
    of_root("`snapshot save`", "huffctl snapshot save --mount .. -"),
    of_root("`check --cluster`", "huffctl check --cluster --mount .."),
    Row("`ls` of the queue in an old frozen tree", "ls queue", is_present=False, is_frozen=True),
    of_history("`log -n 10`", "huffctl log -n 10 ."),
    of_history("`log` of a quiet key", "huffctl log key"),
    of_history("`log --summary`", "huffctl log --summary ."),
    of_history("`undo`: the list for that key", "huffctl undo key"),
    of_history("`undo --dry-run` of its old change", "huffctl undo --dry-run key $1..$1"),
    of_history("`revert --dry-run` of the queue", "huffctl revert --dry-run --to $1 queue"),
    of_history("`watch --from` that change", "huffctl watch --from $1 . | grep -m 1 key"),
]


def as_user(uid):
    return {"user": uid, "group": uid, "extra_groups": []}


def run_ms(script, directory, uid, *arguments):
    begin = time.perf_counter()
    done = subprocess.run(["sh", "-c", script, "sh", *arguments], cwd=directory, text=True,
                          stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, **as_user(uid))
    if done.returncode != 0:
        sys.exit(f"{script}: status {done.returncode} for user {uid}: {done.stderr}")
    return (time.perf_counter() - begin) * 1000


@contextlib.contextmanager
def repeating(work, copies):
    stop = threading.Event()

    def repeat():
        while not stop.is_set():
            work()

    with ThreadPoolExecutor(COPIES) as pool:
        threads = [pool.submit(repeat) for _ in range(copies)]
        try:
            yield
        finally:
            stop.set()
    for thread in threads:
        thread.result()


@contextlib.contextmanager
def waiting(prefix, uid):
    """Yields a process that has got past `prefix`, and then waits."""
    with subprocess.Popen([*prefix, "sh", "-c", "echo && exec cat"], stdin=subprocess.PIPE,
                          stdout=subprocess.PIPE, **as_user(uid)) as process:
        if not process.stdout.readline():
            sys.exit(f"{prefix} fails")
        yield process


@contextlib.contextmanager
def prepared(row, store, uid):
    """Yields a function that runs the row once."""
    directory = store.mount / (".ctl/frozen/now/app" if row.is_frozen else "app")
    with waiting(["env", "-C", directory], uid) as inside:
        if row.is_frozen:
            store.pass_jobs(1)
            time.sleep(FROZEN_VIEW_S)
        yield lambda: run_ms(row.script, f"/proc/{inside.pid}/cwd", uid, str(store.edit), str(uid))


def traffic(row, store):
    return repeating(lambda: store.pass_jobs(1), int(row.is_busy))


def compare(row, stores, uid, rounds):
    """Returns the median for each store. They take turns."""
    times = {store: [] for store in stores}
    with contextlib.ExitStack() as stack:
        runs = {store: stack.enter_context(prepared(row, store, uid)) for store in stores}
        for _ in range(rounds):
            for store, run in runs.items():
                with traffic(row, store):
                    times[store].append(run())
            if sum(times[stores[-1]][1:]) > ROW_S * 1000:  # The first use of a lock waits.
                break
    return [statistics.median(each) for each in times.values()]


def crowd(row, store):
    """Returns the longest cat beside a user's copies of the row, and whether a lock survives."""
    longest = 0
    with waiting(["huffctl", "lock", store.mount / "lock", "--"], 0) as holder:
        with prepared(row, store, USER) as run, traffic(row, store), repeating(run, COPIES):
            end = time.monotonic() + CROWD_S
            while time.monotonic() < end:
                longest = max(longest, run_ms('cat "$1"', "/", 0, store.mount / "app/key"))
    return longest, holder.returncode == 0


def cell(times):
    return " / ".join(f"{ms:,.0f}" for ms in times)


def main(new_mount, aged_mount, rounds, ages, pattern):
    new, aged = Store(new_mount), Store(aged_mount)
    ages = [int(age) for age in ages.split(",")]
    cells = {row: {} for row in ROWS if re.search(pattern, row.title)}
    broken = []
    for age in ages:
        aged.age_to(age)
        time.sleep(REST_S)
        for row, columns in cells.items():
            pairs = [compare(row, (new, aged), uid, int(rounds)) for uid in row.uids]
            columns["new"], columns[age] = map(cell, zip(*pairs))
            if row.is_present and any(ms > max(3 * base, base + 20) for base, ms in pairs):
                broken.append(f"Rule 1 is broken after {age:,}: {row.title}")
            if USER in row.uids and age == ages[-1]:
                longest, has_lock = crowd(row, aged)
                columns["cat"] = cell([longest]) + ("" if has_lock else ", lock lost")
                if longest >= 1000 or not has_lock:
                    broken.append(f"Rule 2 is broken after {age:,}: {row.title}")
            print(row.title, columns, file=sys.stderr)
    print("| Work | New |", *(f"After {age:,} |" for age in ages), "Longest `cat` |")
    print("|---|" + "--:|" * (len(ages) + 2))
    for row, columns in cells.items():
        print(f"| {row.title} |", *(f"{columns.get(c, '')} |" for c in ("new", *ages, "cat")))
    print("\n".join(broken) or "Both rules hold.")
    sys.exit(any(line.startswith("Rule 2") for line in broken))


main(*sys.argv[1:])
