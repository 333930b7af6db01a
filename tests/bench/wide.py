"""Runs the rows of wide_rows.py for run_wide.sh, and prints their table.

Usage: wide.py WORK SIZE ROUNDS ROWS FIRST_NODE...
"""

import contextlib
import itertools
import os
import re
import resource
import signal
import statistics
import subprocess
import sys
import time
from pathlib import Path

from wide_rows import FUNCTIONS, ROWS, Library

WORK = Path(sys.argv[1])
SIZES = [int(sys.argv[2]) * factor for factor in (1, 10, 100)]
STEP_LIMIT_S = 300  # Only detects hangs.
numbers = itertools.count()


def processor_ms(ignored):
    """Sums the time of all processes, and of their ended children, but for `ignored`."""
    seconds = sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])
    for pid in {int(name) for name in os.listdir("/proc") if name.isdigit()} - ignored:
        with contextlib.suppress(OSError):
            seconds += time.clock_gettime(~pid << 3 | 2)  # As clock_getcpuclockid(3).
            if pid != os.getpid():
                ticks = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[13:15]
                seconds += sum(map(int, ticks)) / os.sysconf("SC_CLK_TCK")
    return seconds * 1000


class Cluster:
    def __init__(self, first):
        self.first = first
        self.tools = WORK / f"bin{first}"
        self.daemons = {int((WORK / f"d{first + i}/LOCK").read_text()) for i in range(3)}

    def start(self, script, size, name):
        mount, local = WORK / f"m{self.first + 1}", WORK / f"local{self.first}" / name
        local.mkdir(parents=True, exist_ok=True)
        environment = dict(
            os.environ, PATH=f"{self.tools}:{os.environ['PATH']}", N=str(size), M=mount,
            D=mount / name, REMOTE=WORK / f"m{self.first}" / name, TREE=mount / f"tree{size}",
            SOURCE=WORK / f"source{size}", BIN=self.tools,
        )
        return subprocess.Popen(
            ["bash", "-euc", FUNCTIONS + script], cwd=local, env=environment,
            stdout=subprocess.DEVNULL, stderr=(WORK / "errors").open("w"), start_new_session=True,
        )

    def run(self, script, size, name):
        process = self.start(script, size, name)
        if process.wait() != 0:
            sys.exit(f"this has failed: {script}\n{(WORK / 'errors').read_text()}")
        return process

    def measure(self, row, size, ignored):
        name = f"row{next(numbers)}"
        signal.alarm(STEP_LIMIT_S)
        with contextlib.ExitStack() as stack:
            if callable(row.work):
                library = stack.enter_context(Library(self.tools, WORK / name, size))
            else:
                group = self.run(f'mkdir "$D"; {row.before}', size, name).pid
                stack.callback(self.run, f'kill -- -{group} || :; rm -rf "$PWD"', size, name)
            start_ms = processor_ms(ignored)
            row.work(library) if callable(row.work) else self.run(row.work, size, name)
            return processor_ms(ignored) - start_ms


def write_source(size):
    for i in range(size):
        path = WORK / f"source{size}/{i // 100}/{i % 100}"
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(f"{i:099}\n")


def growth(row, times):
    """Compares the two largest sizes. It is 1 if the time grows as the work does."""
    return times[-1] / times[-2] / (10 if row.is_linear else 1)


def main():
    clusters = [Cluster(int(first)) for first in sys.argv[5:]]
    daemons = set().union(*(cluster.daemons for cluster in clusters))
    rows = [row for row in ROWS if re.search(sys.argv[4], row.title)]
    times = {(row, cluster): [] for row in rows for cluster in clusters}
    for size in SIZES:
        write_source(size)
        for cluster in clusters:
            cluster.run('huffctl import "$SOURCE" "$TREE"', size, "tree")
        for row in rows:
            print(f"{time.strftime('%T')} {size}: {row.title}", file=sys.stderr)
            rounds = [[cluster.measure(row, size, daemons - cluster.daemons) for cluster in clusters]
                      for _ in range(int(sys.argv[3]))]
            for cluster, results in zip(clusters, zip(*rounds)):
                times[row, cluster].append(statistics.median(results))

    columns = [f"{size:,}" for size in SIZES] + ["Growth"] + ["Other", "Gain"] * (len(clusters) - 1)
    print("| Processor time in ms, at N = |", " | ".join(columns), "|")
    print("|---|" + "--:|" * len(columns))
    for row in sorted(rows, key=lambda row: -growth(row, times[row, clusters[0]])):
        ours, *others = (times[row, cluster] for cluster in clusters)
        cells = [f"{ms:,.0f}" for ms in ours] + [f"{growth(row, ours):.1f}"]
        for other in others:
            cells += [f"{other[-1]:,.0f}", f"{other[-1] / ours[-1]:.1f}"]
        print(f"| {row.title} |", " | ".join(cells), "|")


main()
