"""Runs a command in which socket(AF_NETLINK) fails, as under systemd's RestrictAddressFamilies.

Usage: without_netlink.py COMMAND [ARGUMENT...]
"""
import ctypes
import errno
import os
import platform
import socket
import struct
import sys

LOAD, JUMP_IF_EQUAL, RETURN = 0x20, 0x15, 0x06
PR_SET_SECCOMP, SECCOMP_MODE_FILTER, PR_SET_NO_NEW_PRIVS = 22, 2, 38
SYS_SOCKET = {"x86_64": 41, "aarch64": 198}[platform.machine()]

steps = [
    (LOAD, 0, 0, 0),  # The number of the system call.
    (JUMP_IF_EQUAL, 0, 3, SYS_SOCKET),
    (LOAD, 0, 0, 16),  # Its first argument.
    (JUMP_IF_EQUAL, 0, 1, socket.AF_NETLINK),
    (RETURN, 0, 0, 0x50000 | errno.EAFNOSUPPORT),
    (RETURN, 0, 0, 0x7FFF0000),  # Allow.
]
code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *step) for step in steps))
program = struct.pack("HP", len(steps), ctypes.addressof(code))
prctl = ctypes.CDLL(None).prctl
prctl(PR_SET_NO_NEW_PRIVS, *map(ctypes.c_ulong, (1, 0, 0, 0)))  # Otherwise only root may filter.
if prctl(PR_SET_SECCOMP, ctypes.c_ulong(SECCOMP_MODE_FILTER), program) != 0:
    sys.exit("the filter cannot be installed")
os.execv(sys.argv[1], sys.argv[1:])
