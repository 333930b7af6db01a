#!/usr/bin/env python3
"""Usage: load-keys.py DIRECTORY <DUMP

Loads the output of one of these commands into a directory of a huffleraft mount:

  etcdctl get --prefix '' -w json    /a/b and a/b both become DIRECTORY/a/b
  huffctl get -r --json SOURCE       SOURCE/a/b becomes DIRECTORY/a/b

It checks all keys before it stores any. Keys with an etcd lease are named and
skipped, because nothing would remove them. After an error, run it again."""

import base64
import contextlib
import json
import os
import stat
import sys
from typing import Any

NAME_MAX = 255
PATH_MAX = 4096
ROOT_INODE = 1
NOT_A_DUMP = "load-keys.py: standard input is not a dump of etcdctl get -w json or huffctl get -r --json"

Keys = list[tuple[bytes, bytes]]


def report(key: bytes, text: str) -> None:
    print(f"load-keys.py: {os.fsdecode(key)!r}: {text}", file=sys.stderr)


def decode(text: str) -> bytes:
    return base64.b64decode(text, validate=True)


def field(item: dict[str, str], name: str) -> bytes:
    return item[name].encode() if name in item else decode(item[name + "_base64"])


def keys_of_huffctl(dump: dict[str, Any]) -> Keys:
    top = field(dump, "path") + b"/"
    for item in dump.get("skipped", []):
        report(field(item, "path"), "skipped, because it is not a regular file")
    return [(field(item, "path").removeprefix(top), field(item, "value")) for item in dump["files"]]


def keys_of_etcd(dump: dict[str, Any]) -> Keys:
    items = dump.get("kvs", [])  # etcd omits all that is empty or 0.
    if dump.get("more"):
        sys.exit("load-keys.py: the dump lacks some keys; make it without --limit")
    keys = []
    for item in items:
        key = decode(item["key"])
        if item.get("lease"):
            report(key, "skipped, because it has a lease")
        else:
            keys.append((key.removeprefix(b"/"), decode(item.get("value", ""))))
    return keys


def read_dump() -> Keys:
    """Returns the keys in an order in which a/b directly follows a."""
    try:
        dump = json.load(sys.stdin.buffer)
        if not isinstance(dump, dict) or not dump.keys() & {"header", "files"}:
            sys.exit(NOT_A_DUMP)
        keys = keys_of_etcd(dump) if "header" in dump else keys_of_huffctl(dump)
    except (AttributeError, KeyError, RecursionError, TypeError, ValueError) as error:
        sys.exit(f"{NOT_A_DUMP}: {type(error).__name__}: {error}")
    return sorted(keys, key=lambda pair: pair[0].split(b"/"))


def existing_part(path: bytes) -> tuple[bytes, os.stat_result]:
    while True:
        try:
            return path, os.lstat(path)
        except (FileNotFoundError, NotADirectoryError):
            path = os.path.dirname(path)


def find_problem(directory: bytes, key: bytes, following: bytes, has_values: bool) -> str:
    """Returns why the key cannot be stored, or an empty string."""
    path = directory + b"/" + key
    if b"\0" in key or len(path) >= PATH_MAX or any(
            name in (b"", b".", b"..") or len(name) > NAME_MAX for name in key.split(b"/")):
        return "cannot be a path"
    if (following + b"/").startswith(key + b"/"):
        return f"collides with {os.fsdecode(following)!r}"
    if key.startswith(b".") and os.path.exists(directory) and os.stat(directory).st_ino == ROOT_INODE:
        return "could name a control file in the mount's root"
    found, status = existing_part(path)
    expected = stat.S_IFREG if found == path else stat.S_IFDIR
    if stat.S_IFMT(status.st_mode) != expected or os.path.realpath(found) != found:
        return f"collides with the existing {os.fsdecode(found)!r}"
    if found == path and status.st_size > 0 and not has_values:
        return "would be emptied by a dump without any value; make it without --keys-only, or remove the file"
    return "" if os.access(found, os.W_OK) else f"this user may not write to {os.fsdecode(found)!r}"


def check(directory: bytes, keys: Keys) -> None:
    try:
        os.getxattr(existing_part(directory)[0], "user.huffleraft.rev")
    except OSError as error:
        report(directory, f"is not in a working huffleraft mount: {error.strerror}")
        sys.exit(1)
    names = [key for key, _ in keys]
    has_values = any(value for _, value in keys)
    is_valid = True
    for key, following in zip(names, names[1:] + [b""]):
        if problem := find_problem(directory, key, following, has_values):
            report(key, problem)
            is_valid = False
    if not is_valid:
        sys.exit("load-keys.py: nothing was stored")
    if keys and not has_values:
        print("load-keys.py: all values are empty; was the dump made with --keys-only?", file=sys.stderr)


def store(top: int, key: bytes, value: bytes) -> None:
    """Follows no symbolic link, even if one has appeared since the check."""
    *parents, name = key.split(b"/")
    os.fchdir(top)
    for parent in parents:
        with contextlib.suppress(FileExistsError):
            os.mkdir(parent)
        fd = os.open(parent, os.O_PATH | os.O_DIRECTORY | os.O_NOFOLLOW)
        os.fchdir(fd)
        os.close(fd)
    with open(os.open(name, os.O_WRONLY | os.O_CREAT | os.O_TRUNC | os.O_NOFOLLOW, 0o666), "wb") as file:
        file.write(value)


def main() -> None:
    if len(sys.argv) != 2 or sys.argv[1][:1] in ("", "-"):
        sys.exit(__doc__)
    keys = read_dump()
    stored = 0
    try:
        directory = os.path.realpath(os.fsencode(sys.argv[1]))
        check(directory, keys)
        os.makedirs(directory, exist_ok=True)
        top = os.open(directory, os.O_PATH | os.O_DIRECTORY)
        for key, value in keys:
            try:
                store(top, key, value)
            except (OSError, KeyboardInterrupt):
                report(key, "may be incomplete")
                raise
            stored += 1
    except (OSError, KeyboardInterrupt) as error:
        sys.exit(f"load-keys.py: stopped after {stored} of {len(keys)} keys: {str(error) or 'interrupted'}")
    print(f"keys stored: {stored}")


if __name__ == "__main__":
    main()
