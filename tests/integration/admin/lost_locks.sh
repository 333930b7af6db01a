#!/bin/sh
#
# Tests that doctor, locks and the metrics show a program that has lost its lock,
# until it lets go of the file.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse

# hold NAME KIND [TYPE]: starts a program on n3 that keeps a lock; its process is $!.
hold() {
	python3 "$(dirname "$0")/../lib/locks.py" hold "$WORK/m3/$1" "$2" "${3:-exclusive}" \
		>"$WORK/$1.out" &
	track_pid "$!"
	poll grep -q locked "$WORK/$1.out"
}

has_lost() {
	limit grep -x "huffleraft_locks_lost $1" "$WORK/m3/.metrics"
}

# lists PATTERN: expects a row of huffctl locks.
lists() {
	ctl_on 3 locks | grep -E "$1"
}

daemon() {
	cat "$WORK/d3/LOCK"
}

must "two nodes start" start_cluster 2 --session-timeout 2s
must "a third joins, with a keeper" join_node 3 --keep-mount
must "a program takes a shared fcntl lock" hold app.db posix shared
POSIX=$!
must "a program takes a flock lock" hold job flock
FLOCK=$!
must "a lock that is held does not count as lost" has_lost 0

check "their node is paused" freeze "$(daemon)"
check "its session expires" limit flock "$WORK/m1/job" true
kill -CONT "$(daemon)"
check "the metric counts both lost locks" poll has_lost 2
check "doctor fails, and names the process and the file" \
	exits_with 1 "process $POSIX has lost its lock on app.db" ctl_on 3 doctor
check "locks lists the lost fcntl lock with its type" lists "^lost +shared +fcntl .* $POSIX .* app.db$"
check "the node reloads" ctl_on 3 reload
check "a reload keeps the process of a lost lock" lists "^lost +exclusive +flock .* $FLOCK .* job$"
check "a program takes a lock in the new session" hold new flock
check "the new lock is listed as held" lists "^holds .* new$"
check "the new lock does not count as lost" has_lost 2
kill "$POSIX" "$FLOCK" "$!"
check "the metric returns to 0 when the programs end" poll has_lost 0
check "doctor then names no lost lock" lacks "lost its lock" doctor_output ctl_on 3 doctor
check "the nodes stop" stop_cluster

finish
