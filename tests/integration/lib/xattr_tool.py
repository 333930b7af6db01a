#!/usr/bin/env python3
"""Extended attribute operations and test cases for the integration tests.

If a call fails, the program exits with the name of its errno.

    set PATH NAME VALUE [create|replace]
    get PATH NAME
    remove PATH NAME
    list PATH             print one name per line
    all DIRECTORY         print every attribute in the tree
    fill PATH NAME BYTES  set a random value of that size
    length PATH NAME      print the size of a value
    as_nobody COMMAND...  run one of these commands as the user nobody
    table DIRECTORY       check a table of calls against Linux's results
    make PATH             check that attributes set before the first write stay
    agree ROUNDS PATH...  check that all paths of one file see each change
    race ROUNDS PATH...   check that one of several XATTR_CREATE calls wins
    tree DIRECTORY        create a tree of files with attributes
    hold PATH             keep the file open, and set and get an attribute for
                          each line of input
"""
import errno
import os
import sys
import threading

NOBODY = 65534
FLAGS = {"create": os.XATTR_CREATE, "replace": os.XATTR_REPLACE}


def cmd_set(path, name, value, flag=None):
    os.setxattr(path, name, value.encode(), FLAGS[flag] if flag else 0)


def cmd_get(path, name):
    print(os.getxattr(path, name).decode())


def cmd_remove(path, name):
    os.removexattr(path, name)


def cmd_list(path):
    print("\n".join(sorted(os.listxattr(path))))


def cmd_all(top):
    paths = [top]
    for where, dirs, files in os.walk(top):
        paths += [os.path.join(where, name) for name in dirs + files]
    for path in sorted(paths):
        for name in sorted(os.listxattr(path)):
            value = os.getxattr(path, name)
            print(os.path.relpath(path, top), name, value.hex())


def cmd_fill(path, name, length):
    os.setxattr(path, name, os.urandom(int(length)))


def cmd_length(path, name):
    print(len(os.getxattr(path, name)))


def cmd_as_nobody(*arguments):
    os.setgroups([])
    os.setgid(NOBODY)
    os.setuid(NOBODY)
    run(*arguments)


def outcome(call, *arguments, **options):
    try:
        return call(*arguments, **options)
    except OSError as e:
        return errno.errorcode[e.errno]


def try_table(path):
    put, get = os.setxattr, os.getxattr
    remove, names = os.removexattr, os.listxattr
    create, replace = os.XATTR_CREATE, os.XATTR_REPLACE
    longest = "user." + 250 * "n"
    table = [
        (names, [], []),
        (get, ["user.a"], "ENODATA"),
        (remove, ["user.a"], "ENODATA"),
        (put, ["user.a", b"1", replace], "ENODATA"),
        (put, ["user.a", b"1", create | replace], "ENODATA"),
        (put, ["user.a", b"1", create], None),
        (put, ["user.a", b"2", create], "EEXIST"),
        (put, ["user.a", b"2", create | replace], "EEXIST"),
        (put, ["user.a", b"2", 8], "EINVAL"),
        (get, ["user.a"], b"1"),
        (put, ["user.a", b"3", replace], None),
        (put, ["user.a", b"\0\xff\n"], None),
        (get, ["user.a"], b"\0\xff\n"),
        (put, ["user.empty", b""], None),
        (get, ["user.empty"], b""),
        (put, ["user.b/../c", b"x"], None),
        (get, ["user.b/../c"], b"x"),
        (put, [longest, b"x"], None),
        (get, [longest], b"x"),
        (put, [longest + "n", b"x"], "ERANGE"),
        (get, [longest + "n"], "ERANGE"),
        (put, ["user.large", 65537 * b"x"], "E2BIG"),
        (put, ["user.", b"x"], "EINVAL"),
        (get, ["user."], "EINVAL"),
        (put, ["user", b"x"], "ENOTSUP"),
        (put, ["foo.bar", b"x"], "ENOTSUP"),
        (get, ["foo.bar"], "ENOTSUP"),
        (remove, ["foo.bar"], "ENOTSUP"),
        (remove, ["user.a"], None),
        (remove, ["user.a"], "ENODATA"),
        (lambda p: sorted(names(p)), [],
         sorted(["user.empty", "user.b/../c", longest])),
    ]
    for call, arguments, expected in table:
        found = outcome(call, path, *arguments)
        if found != expected:
            sys.exit(f"{path} {arguments}: {found}, not {expected}")


def cmd_table(directory):
    with open(directory + "/file", "w"):
        pass
    os.mkdir(directory + "/directory")
    try_table(directory + "/file")
    try_table(directory + "/directory")
    fifo = directory + "/fifo"
    os.mkfifo(fifo)
    assert outcome(os.setxattr, fifo, "user.a", b"1") == "EPERM"
    assert outcome(os.removexattr, fifo, "user.a") == "EPERM"
    assert outcome(os.getxattr, fifo, "user.a") == "ENODATA"
    assert os.listxattr(fifo) == []
    link = directory + "/link"
    os.symlink("file", link)
    assert outcome(os.setxattr, link, "user.a", b"1",
                   follow_symlinks=False) == "EPERM"
    os.setxattr(link, "user.link", b"1")
    assert os.getxattr(directory + "/file", "user.link") == b"1"


def cmd_make(path):
    with open(path, "w") as f:
        assert os.listxattr(f.fileno()) == []
        os.setxattr(f.fileno(), "user.a", b"1")
        f.write("value")
    with open(path, "w") as f:
        f.write("other")
        assert os.getxattr(f.fileno(), "user.a") == b"1"


def cmd_agree(rounds, *paths):
    for i in range(int(rounds)):
        value = b"%d" % i
        here = paths[i % len(paths)]
        os.setxattr(here, "user.round", value)
        before = os.stat(here).st_ctime_ns
        for path in paths:
            assert os.getxattr(path, "user.round") == value
            assert "user.round" in os.listxattr(path)
            assert os.stat(path).st_ctime_ns == before
        os.removexattr(paths[(i + 1) % len(paths)], "user.round")
        for path in paths:
            assert outcome(os.getxattr, path, "user.round") == "ENODATA"
            assert "user.round" not in os.listxattr(path)


def cmd_race(rounds, *paths):
    for i in range(int(rounds)):
        name = "user.race%d" % i
        found = {}

        def create(path):
            found[path] = outcome(os.setxattr, path, name, path.encode(),
                                  os.XATTR_CREATE)

        threads = [threading.Thread(target=create, args=(p,)) for p in paths]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        winners = [path for path in paths if found[path] is None]
        assert len(winners) == 1, found
        assert all(found[p] == "EEXIST" for p in paths if p != winners[0])
        for path in paths:
            assert os.getxattr(path, name) == winners[0].encode()
            assert os.path.exists(path)


def cmd_tree(top):
    os.makedirs(top + "/sub/empty")
    os.setxattr(top + "/sub/empty", "user.dir", b"of a directory")
    for i in range(12):
        path = f"{top}/sub/file{i}" if i % 2 else f"{top}/file{i}"
        with open(path, "w") as f:
            f.write(i * "value\n")
        for j in range(i % 4):
            os.setxattr(path, f"user.{j}", b"\0\xff" + 3 * i * b"v")
    os.setxattr(path, "user.large", 300 * b"l")


def cmd_hold(path):
    with open(path) as f:
        print("open", flush=True)
        for line in sys.stdin:
            os.setxattr(f.fileno(), "user.line", line.strip().encode())
            print(os.getxattr(f.fileno(), "user.line").decode(), flush=True)


def run(command, *arguments):
    globals()["cmd_" + command](*arguments)


if __name__ == "__main__":
    try:
        run(*sys.argv[1:])
    except OSError as e:
        sys.exit(errno.errorcode[e.errno])
