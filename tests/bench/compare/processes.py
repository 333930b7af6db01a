"""Runs the benchmark's commands, and waits for conditions."""

import subprocess
import time

WAIT_LIMIT_S = 60


class Failure(Exception):
    """A system does not start, or gives a wrong result."""


def words(command):
    return [str(word) for word in command]


def run(*command, **options):
    """Returns the output of a command that must succeed."""
    # A timeout would make Python poll for the exit, which distorts short times.
    # main.py limits the time instead.
    result = subprocess.run(words(command), capture_output=True, text=True, **options)
    if result.returncode != 0:
        raise Failure(f"{' '.join(result.args)}: {result.stderr or result.stdout}")
    return result.stdout


def timed(*command):
    """Returns the duration in seconds and the output of a command."""
    begin = time.perf_counter()
    output = run(*command)
    return time.perf_counter() - begin, output


def spawn(log, *command, **options):
    """Starts a server. It ends with the benchmark's pid namespace."""
    with open(log, "ab") as output:
        return subprocess.Popen(words(command), **{"stdout": output, "stderr": output, **options})


def wait_for(what, condition):
    """Calls `condition` until it returns a true value, and returns that."""
    deadline = time.monotonic() + WAIT_LIMIT_S
    last_error = ""
    while time.monotonic() < deadline:
        try:
            if result := condition():
                return result
        except (OSError, Failure) as error:
            last_error = f": {error}"
        time.sleep(0.05)
    raise Failure(f"waited in vain for {what}{last_error}")
