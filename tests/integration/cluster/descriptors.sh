#!/bin/sh
#
# Checks that a daemon's open descriptors do not grow with the number of its
# callers. It keeps one file of /proc open for each of up to 64 recent ones.
# Also checks the last close of a caller that has many descriptors.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse

# count TEST...: counts the descriptors of node 2 that pass these tests of find.
count() {
	find "/proc/$(pid_of 2)/fd" -mindepth 1 "$@" 2>/dev/null | wc -l
}

# RocksDB and the log bound their own files.
count_others() {
	count ! -lname '/proc/*/syscall' ! -lname "$WORK/d2/*"
}

call_often() {
	in_shell sh 'mkdir -p "$1" && for i in $(seq 50); do
		echo v | tee "$1/k" && flock "$1/k" cat "$1/k" || exit
	done >/dev/null' "$WORK/m2/a/b"
}

is_bounded() {
	[ "$(count -lname '/proc/*/syscall')" -le 64 ] &&
		[ "$(count_others)" -le "$BEFORE" ]
}

# The daemon needs several timeouts of /proc to examine this many descriptors.
MANY=19000

# Fails if node 1 lacks an empty file after its close on node 2, in three attempts. A
# busy machine can cause a timeout.
close_commits() {
	limit prlimit --nofile=$((MANY + 100)) python3 -c 'import os, sys
here, there, many = sys.argv[1:]
held = [os.open("/dev/null", os.O_WRONLY) for _ in range(int(many))]
def commits(name):
    fd = os.open(f"{here}/{name}", os.O_WRONLY | os.O_CREAT | os.O_TRUNC)
    # A child keeps the file open, so that no RELEASE can commit it.
    wait, release = os.pipe()
    if os.fork() == 0:
        os.close(release)
        os.read(wait, 1)
        os._exit(0)
    os.close(fd)
    exists = os.path.exists(f"{there}/{name}")
    os.close(release)
    os.wait()
    return exists
sys.exit(not any(commits(f"empty{i}") for i in range(3)))' "$WORK/m2" "$WORK/m1" "$MANY"
}

must "two nodes start" start_cluster 2
BEFORE=$(count_others)
check "150 processes use the mount" call_often
check "the descriptors are bounded" poll is_bounded
if prlimit --nofile=$((MANY + 100)) true && is_inspectable; then
	check "close commits an empty file although the program has $MANY descriptors" close_commits
else
	skip "close commits an empty file although the program has $MANY descriptors" \
		"it needs that many descriptors, and a daemon that may inspect them"
fi
check "the nodes stop" stop_cluster

finish
