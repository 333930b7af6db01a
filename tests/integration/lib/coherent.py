#!/usr/bin/env python3
"""Names and attributes on several mounts; run by the stories about cache.

coherent.py own DIR ROUNDS         what this mount did it sees at once
coherent.py delay DIR1 DIR2 MS     half of what is done in DIR1 is seen in
                                   DIR2, the same directory, in so many ms
coherent.py change DIR SEED        changes names and files until killed
coherent.py look DIR               keeps looking at all there is until killed
coherent.py equal SECONDS DIR...   all of them soon show the same
"""

import os
import random
import sys
import time

NAMES = [f"n{i}" for i in range(12)]


def own(directory, rounds):
    """Each step with the kernel's memory filled just before it."""
    path = directory + "/own"
    other = directory + "/other"
    os.mkdir(directory + "/sub")
    for n in range(rounds):
        assert not os.path.exists(path)
        with open(path, "w") as file:
            file.write("x" * n)
        assert os.stat(path).st_size == n
        with open(path, "a") as file:
            file.write("y")
        assert os.stat(path).st_size == n + 1
        os.chmod(path, 0o600 + n % 8)
        assert os.stat(path).st_mode & 0o777 == 0o600 + n % 8
        os.truncate(path, 3)
        assert os.stat(path).st_size == 3
        os.utime(path, ns=(n, n))
        assert os.stat(path).st_mtime_ns == n
        ino = os.stat(path).st_ino
        second = directory + "/second"
        os.link(path, second)
        assert os.stat(path).st_nlink == os.stat(second).st_nlink == 2
        with open(second, "a") as file:
            file.write("z")
        assert os.stat(path).st_size == os.stat(second).st_size == 4
        os.unlink(second)
        assert os.stat(path).st_nlink == 1
        with open(other, "w") as file:
            file.write("other")
        assert os.stat(other).st_ino != ino
        os.rename(path, other)
        assert os.stat(other).st_ino == ino
        assert not os.path.exists(path)
        moved = directory + "/sub/moved"
        os.rename(other, moved)
        assert os.stat(moved).st_ino == ino
        assert os.listdir(directory + "/sub") == ["moved"]
        os.unlink(moved)
        assert not os.path.exists(moved)
    os.rmdir(directory + "/sub")
    assert not os.path.exists(directory + "/sub")


def seen(path, wanted):
    """After how many milliseconds stat(2) shows that."""
    begin = time.monotonic()
    while not wanted(os.stat(path)):
        assert time.monotonic() - begin < 60, path
        time.sleep(0.001)
    return (time.monotonic() - begin) * 1000


def delay(here, there, limit_ms):
    delays = []
    for n in range(20):
        with open(here + "/delay", "a") as file:
            file.write("x")
        delays.append(seen(there + "/delay", lambda st: st.st_size == n + 1))
        with open(here + "/other", "w") as file:
            file.write("other")
        ino = os.stat(here + "/other").st_ino
        os.rename(here + "/other", here + "/name")
        if n > 0:
            delays.append(seen(there + "/name", lambda st: st.st_ino == ino))
        for path in there + "/delay", there + "/name":
            for _ in range(3):
                os.stat(path)  # They are remembered.
    delays.sort()
    print("ms:", *(f"{d:.1f}" for d in delays))
    assert delays[len(delays) // 2] <= limit_ms


def change(directory, seed):
    r = random.Random(seed)
    while True:
        name = f"{directory}/{r.choice(NAMES)}"
        other = f"{directory}/{r.choice(NAMES)}"
        try:
            what = r.randrange(7)
            if what == 0:
                with open(name, "a") as file:
                    file.write("x" * r.randrange(1, 100))
            elif what == 1:
                with open(name, "w") as file:
                    file.write("y" * r.randrange(100))
            elif what == 2:
                os.rename(name, other)
            elif what == 3:
                os.unlink(name)
            elif what == 4:
                os.chmod(name, r.randrange(0o600, 0o777))
            elif what == 5:
                os.mkdir(name)
            else:
                os.rmdir(name)
        except OSError:
            pass


def shown(directory):
    """What stat(2) says of each name."""
    found = {}
    for name in NAMES + ["."]:
        try:
            st = os.stat(f"{directory}/{name}")
            found[name] = (st.st_ino, st.st_mode, st.st_size, st.st_nlink,
                           st.st_mtime_ns, st.st_ctime_ns)
        except FileNotFoundError:
            found[name] = None
    return found


def look(directory):
    while True:
        try:
            shown(directory)
        except OSError:
            pass
        time.sleep(0.001)  # Others are to get a turn.


def equal(seconds, directories):
    """Looks once only at a time, as programs do: nothing is refreshed."""
    deadline = time.monotonic() + seconds
    while True:
        all_shown = [shown(directory) for directory in directories]
        wrong = [d for d, s in zip(directories, all_shown)
                 if s != all_shown[0]]
        if not wrong:
            return
        if time.monotonic() > deadline:
            for directory, what in zip(directories, all_shown):
                print(directory, what)
            sys.exit(1)
        time.sleep(0.02)


def main():
    what, *arguments = sys.argv[1:]
    if what == "own":
        own(arguments[0], int(arguments[1]))
    elif what == "delay":
        delay(arguments[0], arguments[1], float(arguments[2]))
    elif what == "change":
        change(arguments[0], int(arguments[1]))
    elif what == "look":
        look(arguments[0])
    elif what == "equal":
        equal(float(arguments[0]), arguments[1:])
    else:
        sys.exit(f"unknown: {what}")


main()
