#!/usr/bin/python3
"""Runs a command without the system calls that Docker's default seccomp profile
refuses, as far as huffleraft and its tests may use them. Needs root.

Usage: filter_calls.py COMMAND [ARGUMENT...]
"""
import errno
import os
import sys

import seccomp

REFUSED = """add_key bpf fanotify_init fsconfig fsmount fsopen io_uring_enter
io_uring_register io_uring_setup kcmp keyctl mount move_mount open_by_handle_at
open_tree perf_event_open pidfd_getfd pivot_root setns umount2 unshare userfaultfd"""

calls = seccomp.SyscallFilter(seccomp.ALLOW)
calls.set_attr(seccomp.Attr.CTL_NNP, 0)  # Set-user-ID programs work in Docker.
for name in REFUSED.split():
    calls.add_rule(seccomp.ERRNO(errno.EPERM), name)
calls.add_rule(seccomp.ERRNO(errno.ENOSYS), "clone3")
calls.load()
# Python ignores these two signals, and the command would inherit that.
os.execvp("env", ["env", "--default-signal=PIPE,XFSZ", *sys.argv[1:]])
