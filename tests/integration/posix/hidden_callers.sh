#!/bin/sh
#
# Checks that a deferred truncation neither exposes an empty value nor corrupts
# the new one, even if the daemon cannot inspect the calling process in /proc.
#
# Node 1 can inspect its callers, and is also mounted below /dev. Node 2 has its
# own pid namespace and the /proc of the outer one. Node 3 lacks CAP_SYS_PTRACE.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse
[ "$(id -u)" = 0 ] || skip_all "only root can create namespaces"

prefix_of() {
	case $1 in
	2) echo unshare --pid --fork --kill-child ;;
	3) echo setpriv --bounding-set -sys_ptrace ;;
	esac
}

K=$WORK/m1/k

reset() {
	in_shell sh 'printf 0123456789 >"$1"' "$K"
}

# run_python FILE STATEMENTS [PREFIX...]: `fd` is FILE, opened with O_TRUNC, and
# hold() closes a duplicate and checks that the old value stays for a while.
run_python() {
	file=$1
	statements=$2
	shift 2
	reset && limit "$@" python3 -c 'import ctypes, os, socket, sys, threading, time
libc = ctypes.CDLL(None)
fd = os.open(sys.argv[1], os.O_WRONLY | os.O_TRUNC)
def hold():
    os.close(os.dup(fd))
    time.sleep(0.3)
    with open(sys.argv[2]) as f:
        assert f.read() == "0123456789", "the old value is gone"
exec(sys.argv[3])' "$file" "$OTHER" "$statements"
}

# replaces FILE STATEMENTS [PREFIX...]: expects the statements to leave "new".
replaces() {
	run_python "$@" && printf new | limit cmp - "$K"
}

# The shell opens the file, and its child seeks and writes.
child_appends() {
	reset && in_shell sh '{ python3 -c "import os
os.lseek(1, 0, os.SEEK_END)
os.write(1, b\"new\")"; true; } >"$1"' "$1" && printf new | limit cmp - "$K"
}

# fseek(3) takes the end of the file from fstat(2).
write_at_fstat_size() {
	reset && fails_with "Stale file handle" in_shell sh '{ python3 -c "import os
os.pwrite(1, b\"new\", os.fstat(1).st_size)"; exit; } >"$1"' "$1" &&
		holds "$K" 0123456789
}

# Inside node 2's pid namespace the callers have pids, which name other
# processes in the daemon's /proc.
in_namespace_of_2() {
	read -r daemon <"/proc/$(pid_of 2)/task/$(pid_of 2)/children"
	replaces "$WORK/m2/k" "$1" nsenter --target "$daemon" --pid
}

new_file_is_deferred() {
	rm -f "$K"
	in_shell sh 'exec 7>"$1"; [ ! -e "$2" ] && echo v >&7' "$1" "$K" &&
		holds "$K" v
}

new_file_is_found_after_close() {
	in_shell sh 'for i in $(seq 20); do
		rm -f "$1" && : >"$1" && [ -e "$1" ] || exit 1
	done' "$1"
}

pread_is_fresh() {
	reset && limit python3 -c 'import os, sys
fd = os.open(sys.argv[1], os.O_RDONLY)
os.pread(fd, 100, 0)
with open(sys.argv[2], "w") as f:
    f.write("abcdefghij")
assert os.pread(fd, 2, 5) == b"fg", "an old value"' "$1" "$K"
}

read_is_whole() {
	reset && limit python3 -c 'import os, sys
fd = os.open(sys.argv[1], os.O_RDONLY)
first = os.read(fd, 5)
with open(sys.argv[2], "w") as f:
    f.write("abcdefghij")
assert first + os.read(fd, 100) == b"0123456789", "a mixed value"' "$1" "$K"
}

# unshare(1) does not forward SIGTERM.
stop_by_unmount() {
	NODE_PID=$(pid_of "$1")
	rm "$WORK/n$1.pid"
	unmount "$WORK/m$1" && ends_with 0
}

mount_below_dev() {
	below=$(mktemp -d /dev/shm/huffleraft-XXXXXX) || return 1
	unshare --mount sh -c 'mount --bind "$1" "$2" &&
		printf 0123456789 >"$2/k" &&
		(sleep 0.3; [ "$(cat "$3")" = 0123456789 ] && printf new) >"$2/k"' \
		sh "$WORK/m1" "$below" "$OTHER"
	rv=$?
	rmdir "$below"
	[ "$rv" = 0 ] && holds "$K" new
}

must "three nodes start" start_cluster 3
WRITE='os.write(fd, b"new")'

OTHER=$WORK/m3/k
check "a mount below /dev keeps the old value" mount_below_dev
check "the old value stays if the caller leaves its mount namespace" \
	replaces "$K" "
CLONE_NEWNS = 0x20000
assert libc.unshare(CLONE_NEWNS) == 0
hold(); $WRITE"
check "the old value stays if the caller's main thread has exited" \
	replaces "$K" "
def rest():
    try:
        hold(); $WRITE
    finally:
        os._exit(0)
threading.Thread(target=rest).start()
libc.pthread_exit(None)"
check "the old value stays if the caller has many sockets" replaces "$K" "
import fcntl, resource
limit = min(resource.getrlimit(resource.RLIMIT_NOFILE)[1], 20000)
resource.setrlimit(resource.RLIMIT_NOFILE, (limit, limit))
sock = socket.socket()
for _ in range(limit - 100):
    os.dup(sock.fileno())
low, fd = fd, fcntl.fcntl(fd, fcntl.F_DUPFD, limit - 50)
os.close(low)
hold(); $WRITE"
check "a child's lseek finds size 0" child_appends "$K"
check "a child's write at the old size is refused" write_at_fstat_size "$K"
check "the opener may write at the old size" run_python "$K" '
os.system("stat " + sys.argv[1])
os.pwrite(fd, b"new", 10)'
check "node 1 does not warn of hidden callers" \
	not grep 'caller-not-inspectable.*namespace' "$WORK/n1.log"

OTHER=$K
for node in 2 3; do
	key=$WORK/m$node/k
	check "node $node: the old value stays until the write" \
		replaces "$key" "hold(); $WRITE"
	check "node $node: lseek finds size 0" replaces "$key" \
		"assert os.lseek(fd, 0, os.SEEK_END) == 0; $WRITE"
	check "node $node: a child's lseek finds size 0" child_appends "$key"
	check "node $node: a write at the old size is refused" \
		write_at_fstat_size "$key"
	check "node $node: fsync commits the truncation" run_python "$key" \
		'os.fsync(fd); assert os.path.getsize(sys.argv[2]) == 0'
	check "node $node: a file is closed unwritten" run_python "$key" pass
	check "node $node: the release commits the truncation" \
		poll is 0 limit stat -c %s "$K"
	check "node $node: a new file waits for its value" \
		new_file_is_deferred "$key"
	check "node $node: an unwritten new file is found after close" \
		new_file_is_found_after_close "$key"
	check "node $node: pread returns the newest value" pread_is_fresh "$key"
	check "node $node: sequential reads return one value" read_is_whole "$key"
	check "node $node: a reader gets no second end of file" \
		limit "$(dirname "$0")/../lib/whole_values.py" \
		a_reader_that_has_seen_the_end_goes_on_in_a_new_value "$key" "$K"
	check "node $node: the log has one warning" poll is 1 \
		grep -c 'caller-not-inspectable.*namespace' "$WORK/n$node.log"
done
check "a node that may not see system calls warns once, and names Yama" poll is 1 \
	grep -c 'caller-not-inspectable.*yama' "$WORK/n3.log"
check "a node that sees system calls does not name Yama" not grep yama "$WORK/n1.log"
check "a /proc of another pid namespace is ignored" \
	in_namespace_of_2 "hold(); $WRITE"

check "node 2 stops" stop_by_unmount 2
check "the other nodes stop" stop_cluster
finish
