"""Files, mappings and processes for the tests of claims."""
import mmap
import os
import sys

from locks import opened

NOBODY = 65534


def equal(found, expected):
    assert found == expected, f"found {found!r:.200}, expected {expected!r:.200}"


def put(path, data):
    with open(path, "wb") as file:
        file.write(data)


def get(path):
    with open(path, "rb") as file:
        return file.read()


def mapped(path):
    """Returns a descriptor and a mapping whose first page is cached."""
    fd = opened(path)
    pages = mmap.mmap(fd, 0)
    pages[0]
    return fd, pages


def start(function, *args):
    """Runs the function in a new process, and returns a function that awaits it.

    That function takes the signal that must have killed the process, if any.
    """
    pid = os.fork()
    if pid == 0:
        try:
            function(*args)
        except BaseException:
            sys.excepthook(*sys.exc_info())
            os._exit(1)
        os._exit(0)
    return lambda killer=0: equal(os.waitpid(pid, 0)[1] & ~0x80, killer)
