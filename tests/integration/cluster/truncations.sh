#!/bin/sh
#
# Checks that a node proposes one large truncation at a time, and that other
# changes pass those that wait. fairness.sh shows the effect under load.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/background_lib.sh"

need_fuse

# Opens a file, and changes it when it receives SIGUSR1. It handles SIGALRM, and
# calls libc directly, because Python would retry after EINTR.
PROGRAM='import ctypes, os, signal, sys
path, call = sys.argv[1:]
libc = ctypes.CDLL(None, use_errno=True)
signal.signal(signal.SIGALRM, lambda *_: None)
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGUSR1])
fd = os.open(path, os.O_WRONLY | (os.O_TRUNC if call == "write" else 0))
print("open", flush=True)
signal.sigwait([signal.SIGUSR1])
if call == "write":
    result = libc.write(fd, b"new", 3)
elif call == "ftruncate":
    result = libc.ftruncate(fd, ctypes.c_long(3))
else:
    result = libc.fallocate(fd, 0, ctypes.c_long(0), ctypes.c_long(3))
sys.exit(os.strerror(ctypes.get_errno()) if result < 0 else 0)'

# prepare NAME SIZE CALL: creates the file, and starts that program on it.
prepare() {
	yes old | head -c "$2" >"$WORK/$1.old" &&
		limit cp "$WORK/$1.old" "$MNT/$1" || return 1
	background "$1" python3 -c "$PROGRAM" "$MNT/$1" "$3"
	prints "$1" '^open'
}

# waits NAME PENDING: lets the program make its call, and expects that many
# proposals once the call waits.
waits() {
	send "$1" USR1 &&
		poll grep -qE 'fuse|request_wait' "/proc/$(cat "$WORK/$1.job")/wchan" &&
		poll is "$2" status_of pending
}

prepare_all_calls() {
	prepare first 2M write && prepare killed 2M write &&
		prepare shortened 2M ftruncate && prepare signalled 2M write &&
		prepare small 1K write && prepare allocated 2M fallocate
}

prepare_three_writes() {
	prepare one 2M write && prepare two 2M write && prepare three 2M write
}

# Node 2 follows, so it sends its changes to the frozen leader.
must "two nodes start" start_cluster 2 --request-timeout 10m \
	--election-timeout 30s --heartbeat-interval 3s --session-timeout 10m
must "six programs open their files" prepare_all_calls
must "the leader freezes" freeze "$(pid_of 1)"
check "the first truncation is proposed" waits first 1
for name in killed shortened signalled; do
	check "the truncation of '$name' waits" waits "$name" 1
done
check "a small overwrite passes the waiting truncations" waits small 2
check "fallocate passes the waiting truncations" waits allocated 3
check "a waiting program can be killed" ends_on killed KILL 137
send signalled ALRM
sleep 1.5 # Longer than INTERRUPT_GRACE_MS.
kill -CONT "$(pid_of 1)"
for name in first shortened signalled small allocated; do
	check "the call on '$name' succeeds" exits "$name" 0
done
check "the overwrites are applied" \
	is newnewnew limit cat "$MNT/first" "$MNT/signalled" "$MNT/small"
check "ftruncate is applied" holds "$MNT/shortened" old
check "the killed program has changed nothing" \
	limit cmp "$WORK/killed.old" "$MNT/killed"

must "three programs open their files" prepare_three_writes
must "the leader freezes again" freeze "$(pid_of 1)"
for name in one two three; do
	check "the truncation of '$name' begins" waits "$name" 1
done
check "the follower stops while truncations wait" stop_node_of 2
check "the proposed truncation has timed out" prints one "timed out"
for name in two three; do
	check "the truncation of '$name' was not applied" prints "$name" Read-only
done
check "the leader is killed" kill_node_of 1

finish
