"""A cell is a test case that meets one fault of node 3, in a directory of its own.

cells_lib.sh runs each cell in its own process, and injects the fault. They keep in step
through files:

    the cell                        the script
    await_fault()   -- ready -->    begins the fault
                    <-- begun --
    release_fault() -- done -->     ends it
    await_repair()  <-- over --
"""

import os
import resource
import sys
import time

STEP_SECONDS = 300  # A step waits for the slowest cell.


def await_file(path):
    deadline = time.monotonic() + STEP_SECONDS
    while not os.path.exists(path):
        assert time.monotonic() < deadline, f"{path} does not appear"
        time.sleep(0.05)


class Cell:
    def __init__(self, name, work):
        self.name = name
        self.work = work

    def mount(self, node):
        return f"{self.work}/m{node}"

    def path(self, node, name=""):
        """Returns the cell's directory on that node, or a file in it."""
        return os.path.join(self.mount(node), self.name, name)

    def local(self, suffix):
        """Returns a path outside the mounts."""
        return f"{self.work}/cells/{self.name}.{suffix}"

    def await_fault(self):
        self._say("ready")
        self._await("begun")

    def release_fault(self):
        self._say("done")

    def await_repair(self):
        self.release_fault()
        self._await("over")

    def outlast_fault(self):
        self.await_fault()
        self.await_repair()

    def _say(self, step):
        os.mknod(self.local(step))

    def _await(self, step):
        await_file(f"{self.work}/cells/{step}")


def main(cells):
    """Runs the cell that the arguments CELL WORK name. Without them, lists the cells.

    `cells` maps each name to a function that takes a Cell.
    """
    if len(sys.argv) == 1:
        print(*cells, sep="\n")
        return
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))  # SIGBUS is an expected result.
    cell = Cell(*sys.argv[1:])
    os.mkdir(cell.path(1))
    cells[cell.name](cell)
