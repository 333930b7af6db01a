#!/usr/bin/env python3
"""Checks the records of transfers.py, and prints a summary.

Usage: check_transfers.py OUT

Exit status: 1 at the first violation, or if a node has exercised too little.
"""

import collections
import json
import sys

from transfers import ACCOUNTS, FIRST_BALANCE


def require(condition, message):
    if not condition:
        sys.exit(message)


def read_events(path, first, last):
    """Returns one watcher's {revision: (op, path)}. Only a gap may skip revisions."""
    events = {}
    position = first - 1
    with open(path) as lines:
        for line in lines:
            number, op, subject = line.rstrip("\n").split(" ", 2)
            revision = int(number)
            if op == "gap":
                is_in_order = revision > position
            elif op in ("offline", "online"):
                is_in_order = revision == position
            else:
                is_in_order = revision == position + 1
                events[revision] = (op, subject)
            require(is_in_order, f"{path}: revision {position} is followed by {line}")
            position = revision
    require(position == last, f"{path}: ends at revision {position}, not {last}")
    require(events, f"{path}: has no events")
    return events


def merge_events(streams, first, last):
    """Only one node fails at a time, so some watcher must have seen each event."""
    events = {}
    for revision in range(first, last + 1):
        seen = {stream[revision] for stream in streams if revision in stream}
        require(seen, f"no watcher reports revision {revision}")
        require(len(seen) == 1, f"the watchers differ at revision {revision}: {seen}")
        events[revision] = seen.pop()
    return events


def check_sum(balances, where):
    require(sum(balances.values()) == FIRST_BALANCE * len(ACCOUNTS),
            f"the sum is wrong {where}: {balances}")


def check_change(change, files, revisions):
    path, result = change["path"], change["result"]
    if result == "ok":
        require(files.get(path, {}).get("value") == path, f"lost: {change}")
    # An ordinary write consists of several calls, and each may raise an event.
    if change["kind"] == "write":
        return
    require(result in ("ok", "unknown") or path not in files,
            f"failed, but was applied: {change}")
    require(len(revisions[path]) <= 1, f"applied more than once: {change}")


def check_balances(transfers, files, events, revisions):
    """The accounts must reflect exactly the transfers that have a receipt."""
    expected = dict.fromkeys(ACCOUNTS, FIRST_BALANCE)
    applied = [transfer for transfer in transfers if transfer["path"] in files]
    for transfer in applied:
        receipt = revisions[transfer["path"]][0]
        require([events[receipt - 2], events[receipt - 1]] ==
                [("modify", path) for path in transfer["amounts"]],
                f"the events are not adjacent: {transfer}")
        for path, amount in transfer["amounts"].items():
            expected[path] += amount
    found = {path: int(files[path]["value"]) for path in ACCOUNTS}
    check_sum(found, "at the end")
    require(found == expected, f"the balances are {found}, not {expected}")
    require(sum(len(revisions[path]) - 1 for path in ACCOUNTS) == 2 * len(applied),
            "an account has changed outside a transfer")


def check_files(files, events):
    """Compares the files with the events. Returns {path: [revision, ...]}."""
    revisions = collections.defaultdict(list)
    for revision, (_, path) in events.items():
        if path.startswith("bank/"):
            revisions[path].append(revision)
    require(files.keys() == revisions.keys(),
            f"only a file, or only an event: {files.keys() ^ revisions.keys()}")
    for path, file in files.items():
        require(events[revisions[path][0]][0] == "create", f"{path} has no create event")
        require(file["revision"] == revisions[path][-1],
                f"{path} has revision {file['revision']}, but events {revisions[path]}")
    return revisions


def check_coverage(journal, nodes):
    seen = {(entry["node"], entry["kind"], entry["result"]) for entry in journal}
    for node in nodes:
        for kind in ("transfer", "audit", "put", "write"):
            require((node, kind, "ok") in seen, f"no {kind} has succeeded on node {node}")
        require((node, "transfer", "canceled") in seen, f"no comparison has failed on node {node}")


def main(out):
    with open(f"{out}/final") as file:
        final = json.load(file)
    with open(f"{out}/journal") as file:
        journal = [json.loads(line) for line in file]
    first, last, files = final["first"], final["last"], final["files"][0]
    nodes = range(1, len(final["files"]) + 1)
    check_coverage(journal, nodes)
    require(all(other == files for other in final["files"]), "the nodes have different files")

    streams = [read_events(f"{out}/watch.{node}", first, last) for node in nodes]
    events = merge_events(streams, first, last)
    revisions = check_files(files, events)
    for entry in journal:
        if entry["kind"] == "audit":
            check_sum(entry["balances"], f"on node {entry['node']}")
        else:
            check_change(entry, files, revisions)
    check_balances([e for e in journal if e["kind"] == "transfer"], files, events, revisions)

    counts = collections.Counter(f"{entry['kind']} {entry['result']}" for entry in journal)
    print(f"{len(events)} events, of which the watchers saw {[len(s) for s in streams]};",
          ", ".join(f"{name} {count}" for name, count in sorted(counts.items())))


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    main(sys.argv[1])
