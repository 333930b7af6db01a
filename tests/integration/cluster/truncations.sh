#!/bin/sh
#
# Checks that a node proposes one large truncation at a time, and that other
# changes pass those that wait. fairness.sh shows the effect under load.

# shellcheck source=tests/integration/lib/lib.sh
. "$(dirname "$0")/../lib/lib.sh"
# shellcheck source=tests/integration/lib/cluster_lib.sh
. "$(dirname "$0")/../lib/cluster_lib.sh"
# shellcheck source=tests/integration/lib/background_lib.sh
. "$(dirname "$0")/../lib/background_lib.sh"

need_fuse

# Opens a file, and then changes it when it receives SIGUSR1.
PROGRAM='import os, signal, sys
path, call = sys.argv[1:]
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGUSR1])
fd = os.open(path, os.O_WRONLY | (os.O_TRUNC if call == "write" else 0))
print("open", flush=True)
signal.sigwait([signal.SIGUSR1])
os.write(fd, b"new") if call == "write" else os.ftruncate(fd, 3)'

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
		poll grep -q request_wait "/proc/$(cat "$WORK/$1.job")/wchan" &&
		poll is "$2" status_of pending
}

# begin: prepares the programs on the follower, and freezes the leader.
begin() {
	prepare first 2M write && prepare killed 2M write &&
		prepare shortened 2M ftruncate && prepare last 2M write &&
		prepare small 1K write && freeze "$(pid_of 1)"
}

must "two nodes start" start_cluster 2 --request-timeout 10m \
	--election-timeout 30s --heartbeat-interval 3s --session-timeout 10m
MNT=$WORK/m2
must "the programs open their files" begin
check "the first truncation is proposed" waits first 1
for name in killed shortened last; do
	check "the truncation of '$name' waits" waits "$name" 1
done
check "a small change passes them" waits small 2
check "a waiting program can be killed" ends_on killed KILL 137
kill -CONT "$(pid_of 1)"
for name in first shortened last small; do
	check "the call on '$name' succeeds" exits "$name" 0
done
check "the overwrites are applied" \
	is newnewnew limit cat "$MNT/first" "$MNT/last" "$MNT/small"
check "ftruncate is applied" holds "$MNT/shortened" old
check "the killed program has changed nothing" \
	limit cmp "$WORK/killed.old" "$MNT/killed"

must "the programs open their files again" begin
check "a truncation is proposed" waits first 1
check "another waits" waits killed 1
check "a third waits" waits last 1
check "the program of the proposed one can be killed" ends_on first KILL 137
check "the follower stops meanwhile" stop_node_of 2
check "a call that still waited was not applied" prints last "Read-only"
check "the leader is killed" kill_node_of 1

finish
