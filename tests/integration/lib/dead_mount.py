"""Helper programs for faults/dead_mount.sh and faults/aborted.sh.

probe DIR STOP    create files in DIR and look up DIR/key until the file STOP
                  exists; print how often the directory below was visible
unfinished DIR exit|refuse
                  mount on DIR, and exit before INIT, or refuse it and stay
old COMMAND...    run the command as on a kernel without MOVE_MOUNT_BENEATH
confined COMMAND...
                  run the command without fsopen(2), as in a container
"""

import ctypes
import errno
import os
import signal
import struct
import sys


def probe(directory, stop):
    exposed = 0
    while not os.path.exists(stop):
        try:
            os.stat(directory + "/key")
        except FileNotFoundError:
            exposed += 1
        except OSError:
            pass
        try:
            os.close(os.open(directory + "/probe", os.O_CREAT | os.O_WRONLY))
        except OSError:
            pass
    print(exposed)


def unfinished(directory, how):
    fd = os.open("/dev/fuse", os.O_RDWR)
    options = b"fd=%d,rootmode=40000,user_id=0,group_id=0" % fd
    mount = ctypes.CDLL(None).mount
    assert mount(b"huffleraft", directory.encode(), b"fuse.huffleraft", ctypes.c_ulong(0), options) == 0
    if how == "refuse":
        unique = struct.unpack_from("IIQ", os.read(fd, 1 << 20))[2]
        os.write(fd, struct.pack("IiQ", 16, -errno.EPROTO, unique))
        signal.pause()


def run_without(command, call, argument, flag, error):
    """Makes the system call fail if that argument has the flag."""
    load, jump_equal, jump_set, answer = 0x20, 0x15, 0x45, 0x06
    flags_offset = 16 + argument * 8 + (4 if sys.byteorder == "big" else 0)
    rules = [
        (load, 0, 0, 0),
        (jump_equal, 0, 3, call),
        (load, 0, 0, flags_offset),
        (jump_set, 0, 1, flag),
        (answer, 0, 0, 0x00050000 | error),
        (answer, 0, 0, 0x7FFF0000),
    ]
    code = ctypes.create_string_buffer(
        b"".join(struct.pack("HBBI", *rule) for rule in rules))
    program = struct.pack("HP", len(rules), ctypes.addressof(code))
    set_seccomp, mode_filter = 22, ctypes.c_ulong(2)
    if ctypes.CDLL(None).prctl(set_seccomp, mode_filter, program) != 0:
        sys.exit("the seccomp filter was refused")
    os.execvp(command[0], command)


def old(*command):
    move_mount, beneath = 429, 0x200
    run_without(command, move_mount, 4, beneath, errno.EINVAL)


def confined(*command):
    fsopen, cloexec = 430, 1
    run_without(command, fsopen, 1, cloexec, errno.ENOSYS)


{"probe": probe, "unfinished": unfinished, "old": old, "confined": confined}[sys.argv[1]](*sys.argv[2:])
