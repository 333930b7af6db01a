"""Checks the error with which a system call fails."""
import errno


def error_of(call, *arguments):
    """Returns the call's errno, or 0 if it succeeds."""
    try:
        call(*arguments)
    except OSError as error:
        return error.errno
    return 0


def fails(code, call, *arguments):
    found = error_of(call, *arguments)
    assert found == code, (f"{call} {arguments!r:.200}: {errno.errorcode.get(found, 'success')}, "
                           f"expected {errno.errorcode[code]}")
