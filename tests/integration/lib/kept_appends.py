"""Filters a history of clients.py, for a checker whose "set" and "empty" erase everything.

An open with O_TRUNC keeps what others append between that open and its first write. Reads
can then show one append after two different values. This removes the append from the reads
of the later value, but only if the append has overlapped the operation that made that value.
"""

import collections
import sys

lines = [line.split() for line in sys.stdin if line.strip() and not line.startswith("#")]
cuts = collections.defaultdict(list)  # By key and value, which is None after an "empty".
appends = {}
for begin, end, _, result, op, key, *tokens in lines:
    span = int(begin), float("inf") if end == "-" else int(end)
    if op == "append":
        appends[tokens[0]] = span
    elif op in ("set", "empty") and result != "refused":
        cuts[key, tokens[0] if tokens else None].append(span)


def value_of(read):
    return read[6] if read[6] not in appends else None


def may_have_kept(read, token):
    begin, end = appends[token]
    return any(first <= end and begin <= last for first, last in cuts[read[5], value_of(read)])


cut_keys = {key for key, _ in cuts}
reads = [line for line in lines if line[3:5] == ["ok", "read"] and line[5] in cut_keys]
readers = collections.defaultdict(list)
for read in reads:
    for token in appends.keys() & read[6:]:
        readers[token].append(read)
kept = []
for token, its_reads in readers.items():
    first = min(its_reads, key=lambda read: (may_have_kept(read, token), int(read[1])))
    kept += [(read, token) for read in its_reads
             if value_of(read) != value_of(first) and may_have_kept(read, token)]
for read, token in kept:
    del read[read.index(token, 6)]
for line in lines:
    print(*line)
