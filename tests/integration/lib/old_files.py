#!/usr/bin/env python3
"""Touches each file of a tree from before cluster version 4, and checks its event.

Usage: old_files.py DIR MOUNT...

DIR is relative to the root. The first mount makes the changes. All mounts must
report the same line, with a path of the touched inode, and always the same path
for a file with several links. The file's revision must become that of the line.
"""

import os
import re
import sys

REVISION = "user.huffleraft.rev"


def require(condition, message):
    if not condition:
        sys.exit(message)


def walk(path):
    yield path
    if os.path.isdir(path) and not os.path.islink(path):
        for name in os.listdir(path):
            yield from walk(os.path.join(path, name))


def has_revision(path):
    """Linux has no user attributes on special files, and a stored one hides the revision."""
    return (not os.path.islink(path) and (os.path.isfile(path) or os.path.isdir(path))
            and REVISION not in os.listxattr(path))


def next_event(watchers):
    lines = {next(line for line in watcher if line.split()[1] not in (b"offline", b"online"))
             for watcher in watchers}
    require(len(lines) == 1, f"the nodes differ: {lines}")
    revision, op, path = lines.pop()[:-1].split(b" ", 2)
    path = re.sub(rb"\\0([0-7]{3})", lambda match: bytes([int(match[1], 8)]), path)
    return int(revision), op, path


def main(top, *mounts):
    watchers = [open(f"{mount}/.watch", "rb") for mount in mounts]
    os.chdir(mounts[0])
    paths = list(walk(os.fsencode(top)))
    before = {path: int(os.getxattr(path, REVISION)) for path in paths if has_revision(path)}
    names = {}
    for path in paths:
        inode = os.lstat(path).st_ino
        os.utime(path, follow_symlinks=False)
        revision, op, reported = next_event(watchers)
        require(op == b"attrib" and os.lstat(reported).st_ino == inode,
                f"{path} is reported as {op} {reported}")
        require(names.setdefault(inode, reported) == reported,
                f"{path} is reported as both {names[inode]} and {reported}")
        if path in before:
            after = int(os.getxattr(path, REVISION))
            require(0 < before[path] < after == revision,
                    f"{path} went from revision {before[path]} to {after} with event {revision}")
    require(before and len(names) < len(paths), "the tree lacks files or hard links")


if __name__ == "__main__":
    if len(sys.argv) < 3:
        sys.exit(__doc__)
    main(*sys.argv[1:])
