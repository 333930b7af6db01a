"""Compares this build with GlusterFS and etcd, side by side.

All systems run at the same time and take turns, so that changes in the speed of
the machine affect them alike. Prints a Markdown table for each profile.
docs/reference/performance.md describes the systems.
"""

# Machines: each namespace runs one server of every system. All nodes of a cluster use the
# same mode, and may serve one busy caller on its processor, as under the units.
#
# Other nodes: before a row of single operations, tar or import, every huffleraft node lists
# the directory, so that its kernel knows the files. No program watches them.
#
# Turns: the systems of a row take turns in random order, and all get equally many. Similar rows
# also take turns with each other; workloads.py groups them. A turn is one start of a slow
# program, or a slice of 20 ms in which a quick program or a single operation is repeated. A
# slice is longer on a slow disk or network, and for means. Single operations run in a C loop,
# by absolute path, after one that is not timed.
#
# Figures: a slice gives the median time, or the mean for the mix, for rates and where several
# nodes are busy. A run gives the geometric mean of its turns, and a cell that of the runs. So the
# ratio of two cells is also the mean ratio of their turns. report.py explains the spread.
#
# "First time" lists a directory that another node has written. With delayed packets, cat and ls
# run after a rest of a second, so they start without a lease, but with what -o cache has kept.
#
# Failover is the time from kill -9 of the leader until a write at a follower succeeds. The
# etcd client retries every 50 ms.
#
# Checks: a failed call or a wrong listing ends the run, as does a last write that does not
# arrive at another node. A cluster that holds an election during a row gets no figure for it.

import argparse
import collections
import itertools
import json
import os
import random
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from statistics import geometric_mean

import report
from network import MACHINES, Network
from processes import Failure, run
from systems import Etcd, Floor, Gluster, Huffleraft, Library
from workloads import EXTRA_ROWS, PROFILES, REST_S, Failover, slow_disk

TOP = Path(__file__).resolve().parents[3]
Mode = collections.namedtuple("Mode", "title options")
MODES = {
    "default": Mode("Default", []),
    "lease": Mode("Lease", ["--read-mode", "lease"]),
    "cache": Mode("Lease and cache", ["--read-mode", "lease", "-o", "cache=60"]),
}
SYSTEMS = [*MODES, "library", "gluster", "etcd", "floor"]
STEP_LIMIT_S = 600  # Only detects hangs.


def note(text):
    print(text, file=sys.stderr, flush=True)


def names_from(known):
    def names(text):
        if unknown := set(text.split(",")) - set(known):
            raise argparse.ArgumentTypeError(f"unknown: {', '.join(sorted(unknown))}")
        return text.split(",")

    return names


def seconds(text):
    if not 0 <= float(text) <= 300:
        raise argparse.ArgumentTypeError("must be between 0 and 300")
    return float(text)


def parse_arguments():
    rows = list({row.name: None for profile in PROFILES.values() for row in profile.rows()})
    parser = argparse.ArgumentParser(prog="tests/bench/run.sh", description=__doc__)
    add = parser.add_argument
    add("-b", dest="build", type=Path, default=TOP / "build",
        help="build directory, already compiled (default: build)")
    add("-a", dest="installed", type=Path, metavar="DIRECTORY",
        help="take huffleraft and huffctl from here, for example those of the archive "
             "(default: from the build)")
    add("-d", dest="directory", type=Path,
        help="directory on the disk to measure (default: $TMPDIR or /tmp)")
    add("-r", dest="others", type=Path, action="append", default=[], metavar="DAEMON",
        help="also measure this daemon, in the same modes; may be repeated")
    add("-p", dest="profiles", type=names_from(PROFILES), default=list(PROFILES),
        metavar="PROFILE,...", help=f"some of: {', '.join(PROFILES)} (default: all)")
    add("-s", dest="systems", type=names_from(SYSTEMS), metavar="SYSTEM,...",
        help=f"some of: {', '.join(SYSTEMS)} (default: all that are installed)")
    add("-o", dest="rows", type=names_from(rows), metavar="ROW,...",
        help=f"some of: {', '.join(rows)} "
             f"(default: all but {', '.join(EXTRA_ROWS)})")
    add("-x", dest="extra", action="store_true", help="measure all of these rows")
    add("-t", dest="seconds", type=seconds, default=1,
        help="a row lasts at least so long for each of its systems, in each run (default: 1)")
    add("-n", dest="turns", type=int, choices=range(1, 100), default=5, metavar="TURNS",
        help="each system gets at least so many turns in a row, in each run (default: 5)")
    add("-R", dest="runs", type=int, choices=range(1, 100), default=5, metavar="RUNS",
        help="runs, each with new servers; the spread needs at least two (default: 5)")
    add("-i", dest="idle", type=seconds, default=0, metavar="SECONDS",
        help="also measure the cost of idle nodes for this long")
    add("-w", dest="write", type=Path, metavar="FILE.md",
        help="put the tables into this file, and a chart into FILE.svg")
    add("--inside", type=Path, help=argparse.SUPPRESS)
    settings = parser.parse_args()
    settings.build = settings.build.resolve()
    settings.programs = settings.build / "tests/bench"
    installed = (settings.installed or settings.build / "fs").resolve()
    settings.daemon, settings.huffctl = installed / "huffleraft", installed / "huffctl"
    for program in settings.daemon, settings.huffctl:
        if not program.is_file():
            parser.error(f"{program} does not exist")
    if settings.systems is None:
        settings.systems = [name for name in SYSTEMS if not missing_programs(name)]
    if set(settings.systems) == {"floor"}:
        parser.error("the floor needs another system to compare with")
    for name in settings.systems:
        if missing := missing_programs(name):
            parser.error(f"{name} needs {', '.join(missing)}: see .ci/install bench")
    if settings.rows is None:
        settings.rows = [name for name in rows if settings.extra or name not in EXTRA_ROWS]
    if settings.write and not settings.write.parent.is_dir():
        parser.error(f"{settings.write.parent} is not a directory")
    return settings


def missing_programs(system):
    programs = {"gluster": Gluster.PROGRAMS, "etcd": Etcd.PROGRAMS}.get(system, ())
    return [program for program in programs if not shutil.which(program)]


def other_daemons(settings):
    """Returns the mode, the program and the title of each column that -r adds."""
    return [
        (mode, path.resolve(), f"{MODES[mode].title}: {path}")
        for path in settings.others
        for mode in MODES
        if mode in settings.systems
    ]


def create_systems(settings):
    work = settings.inside
    ports = itertools.count(8741)

    def huffleraft(mode, daemon, title):
        port = next(ports)
        return Huffleraft(title, work / f"{mode}{port}", port, [daemon, *MODES[mode].options])

    systems = {
        **{mode: huffleraft(mode, settings.daemon, MODES[mode].title) for mode in MODES},
        "library": Library(
            "Library", work / "library", next(ports), settings.programs / "bench_library"
        ),
        "gluster": Gluster("GlusterFS", work / "gluster"),
        "etcd": Etcd("etcd", work / "etcd"),
        "floor": Floor("Floor", work / "floor", settings.programs / "bench_floor"),
    }
    others = [huffleraft(*other) for other in other_daemons(settings)]
    return [system for name, system in systems.items() if name in settings.systems] + others


def take_turns(cells, settings):
    """Returns the times of each pair of a row and a system."""
    times = {cell: [] for cell in cells}
    end = time.monotonic() + settings.seconds * len(cells)
    turns = settings.turns * max(row.turns_factor for row, _ in cells)
    for turn in itertools.count():
        if turn >= turns and time.monotonic() >= end:
            return times
        for row, system in random.sample(cells, len(cells)):
            signal.alarm(STEP_LIMIT_S)
            times[row, system].append(row.measure(system, settings, turn))


def measure_group(rows, systems, settings, network):
    """Returns the rows' results. An election voids a system's, because the roles may change."""
    cells = [(row, system) for row in rows for system in systems if row.applies_to(system)]
    systems = [system for system in systems if any(row.applies_to(system) for row in rows)]
    if not cells:
        return []
    for system in systems:
        system.find_roles()
    with ThreadPoolExecutor(len(systems)) as pool:
        for row in rows:
            list(pool.map(lambda s: row.prepare(s, settings), filter(row.applies_to, systems)))
    terms = {system: system.find_roles() for system in systems}
    time.sleep(REST_S)  # The preparation may have left a lease.
    with network.round_trip(settings.profile.round_trip_ms):
        times = take_turns(cells, settings)
    for system in systems:
        if system.find_roles() != terms[system] and not isinstance(rows[0], Failover):
            note(f"{system.title} has held an election, so its figures are left out")
            times = {cell: values for cell, values in times.items() if cell[1] is not system}
        system.check()
    for row, system in cells:
        row.check(system)
    return [
        {
            "title": row.title,
            "is_rate": row.threads > 1,
            "times": {s.title: [geometric_mean(times[row, s])] for s in systems if (row, s) in times},
        }
        for row in rows
        if any(map(row.applies_to, systems))
    ]


def idle_cost(systems, duration):
    """Returns a sentence for each huffleraft cluster."""

    def use(system):
        ticks = written = 0
        for pid in map(system.daemon_pid, MACHINES):
            ticks += sum(map(int, Path(f"/proc/{pid}/stat").read_text().split()[13:15]))
            io = Path(f"/proc/{pid}/io").read_text().split()
            written += int(io[io.index("write_bytes:") + 1])
        return ticks, written

    time.sleep(1)  # Let the last write settle.
    before = {system: use(system) for system in systems if isinstance(system, Huffleraft)}
    time.sleep(duration)
    for system, (ticks_before, written_before) in before.items():
        ticks, written = use(system)
        percent = 100 * (ticks - ticks_before) / os.sysconf("SC_CLK_TCK") / duration
        yield (
            f"{system.title}: three idle nodes use {percent:.2f} % of a processor"
            f" and write {written - written_before} bytes in {duration:g} s."
        )


def describe_machine(settings):
    directory = settings.directory or tempfile.gettempdir()
    file_system = run("df", "--output=fstype", directory).split()[-1]
    facts = [f"{os.cpu_count()} processors", f"Linux {os.uname().release}", file_system]
    if "gluster" in settings.systems:
        facts.append("GlusterFS " + run("glusterfs", "--version").split()[1])
    if "etcd" in settings.systems:
        facts.append("etcd " + run("etcd", "--version").split()[2])
    return f"Measured on {time.strftime('%F')}: {', '.join(facts)}."


def on_alarm(*_):
    # Threads may be blocked on a mount, so an exception would not end the process.
    note(f"a step has not finished within {STEP_LIMIT_S} s")
    os._exit(1)


def measure_profile(settings):
    """Runs inside the namespaces, and prints the profile's results as JSON."""
    signal.signal(signal.SIGALRM, on_alarm)
    signal.alarm(STEP_LIMIT_S)
    settings.profile = PROFILES[settings.profiles[0]]
    network = Network()
    systems = create_systems(settings)
    if settings.profile.slow_disks:
        for system in systems:
            system.prefixes = dict.fromkeys(MACHINES, slow_disk(settings))
    with ThreadPoolExecutor(len(systems)) as pool:
        list(pool.map(lambda system: system.start(), systems))
    notes = list(idle_cost(systems, settings.idle)) if settings.idle else []
    rows = []
    for group in settings.profile.row_groups():
        chosen = [row for row in group if row.name in settings.rows]
        for row in measure_group(chosen, systems, settings, network):
            rows.append(row)
            figures = ", ".join(f"{name} {report.cell(row, name)}" for name in row["times"])
            note(f"{time.strftime('%T')} {row['title']}: {figures}")
    titles = [system.title for system in systems]
    result = {"title": settings.profile.title, "systems": titles, "rows": rows, "notes": notes}
    print(json.dumps(result))


def isolate(settings, profile):
    """Runs this program again, in namespaces whose end removes all servers and mounts."""
    environment = dict(
        os.environ, REAL_DISK="true", HUFFLERAFT_CONFIG="/dev/null", LC_ALL="C.UTF-8",
        ETCDCTL_API="3", GIT_CONFIG_GLOBAL="/dev/null", GIT_CONFIG_NOSYSTEM="1",
    )
    note(f"profile {profile}")
    with tempfile.TemporaryDirectory(prefix="huffleraft-bench-", dir=settings.directory) as work:
        command = [
            TOP / "tests/integration/lib/isolated.sh", sys.executable, "-B", *sys.argv,
            "-p", profile, "--inside", os.path.abspath(work),
        ]
        result = subprocess.run(command, env=environment, stdout=subprocess.PIPE)
    if result.returncode != 0:
        raise Failure(f"the profile {profile} has failed")
    return json.loads(result.stdout)


def compare(settings):
    if os.geteuid() != 0:
        raise Failure("the benchmark needs root to create namespaces")
    for name in SYSTEMS:
        if missing_programs(name):
            note(f"{name} is not installed, and is left out")
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    results = [
        report.combine([isolate(settings, name) for _ in range(settings.runs)])
        for name in settings.profiles
        if any(row.name in settings.rows for row in PROFILES[name].rows())
    ]
    others = {title: MODES[mode].title for mode, _, title in other_daemons(settings)}
    sections = (report.section(result, others) for result in results)
    markdown = "\n\n".join([describe_machine(settings), *sections])
    print(markdown)
    if settings.write:
        report.write(settings.write, markdown, report.chart(results))


def main():
    settings = parse_arguments()
    try:
        return measure_profile(settings) if settings.inside else compare(settings)
    except (Failure, OSError) as error:
        return f"tests/bench/run.sh: {error}"
    except KeyboardInterrupt:
        return 130


sys.exit(main())
