#!/bin/sh
#
# Checks the errors of Linux's newer system calls without a quorum. One that would change
# the tree must fail with EROFS, which says that it had no effect.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse
is_inspectable || skip_all "$NOT_INSPECTABLE"

# fails_as ERROR NUMBER ARGUMENTS: makes that call on the key, with further arguments in
# Python's syntax. A kernel that lacks the call never asks the daemon, so ENOSYS passes too.
fails_as() {
	limit python3 -c 'import ctypes, errno, sys
libc = ctypes.CDLL(None, use_errno=True)
zeros = ctypes.create_string_buffer(64)
rest = [ctypes.c_long(a) if isinstance(a, int) else a for a in eval(sys.argv[3])]
libc.syscall(int(sys.argv[2]), -100, sys.argv[1].encode(), *rest)
print(errno.errorcode.get(ctypes.get_errno()))' "$WORK/m2/key" "$2" "$3" | tee /dev/stderr |
		grep -qxE "$1|ENOSYS"
}

must "two nodes start" start_cluster 2
must "a key is written" in_shell sh 'echo v >"$1"' "$WORK/m1/key"
must "both nodes stop" stop_cluster
launch_node 2 --request-timeout 300ms --election-timeout 300ms --heartbeat-interval 50ms
must "node 2 mounts without a quorum" poll_while_running 2 is_mounted "$WORK/m2"
check "fchmodat2 fails with EROFS" fails_as EROFS 452 '0o600, 0'
check "setxattrat fails with EROFS" fails_as EROFS 463 '0, b"user.a", zeros, 16'
check "removexattrat fails with EROFS" fails_as EROFS 466 '0, b"user.a"'
check "file_setattr fails with EROFS" fails_as EROFS 469 'zeros, 24, 0'
check "getxattrat, which only reads, times out" fails_as ETIMEDOUT 464 '0, b"user.a", zeros, 16'
check "node 2 stops" stop_node_of 2

finish
