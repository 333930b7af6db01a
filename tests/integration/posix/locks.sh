#!/bin/sh
#
# Tests flock(2) and fcntl(2) locks. They must behave the same between programs
# on one node and between programs on different nodes.
#
# Usage: locks.sh [WAITING]

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse
QUEUE=${1:-100} # Programs that wait for the same lock.

py() {
	limit python3 "$(dirname "$0")/../lib/locks.py" "$@"
}

# holder NAME FILE [OPTION...]: starts a process that takes the lock, creates
# NAME.held, and keeps the lock until NAME.go exists.
holder() {
	name=$WORK/$1
	file=$2
	shift 2
	rm -f "$name.held" "$name.go"
	limit flock "$@" "$file" sh -c ': >"$1.held"
		until [ -e "$1.go" ]; do sleep 0.02; done' sh "$name" &
	echo "$!" >"$name.pid"
	track_pid "$!"
}

holds_lock() {
	[ -e "$WORK/$1.held" ]
}

release_holder() {
	: >"$WORK/$1.go"
	pid=$(cat "$WORK/$1.pid")
	wait "$pid"
	rv=$?
	untrack_pid "$pid"
	return "$rv"
}

gets_lock() {
	poll holds_lock "$1"
}

busy() {
	limit flock -n -E 77 "$@" true
	[ "$?" = 77 ]
}

free() {
	limit flock -n "$@" true
}

# times_out FILE: expects flock -w to fail, and not before its timeout.
times_out() {
	begin=$(now_ms)
	limit flock -w 0.3 -E 77 "$1" true
	[ "$?" = 77 ] || return 1
	took=$(($(now_ms) - begin))
	echo "took $took ms"
	[ "$took" -ge 290 ]
}

# Locks one file alternately on two mounts. Closing releases a lock, but
# asynchronously, so each attempt may have to wait.
one_after_the_other() {
	i=0
	while [ "$i" -lt 50 ]; do
		i=$((i + 1))
		flock -w 60 "$1/turn" true && flock -w 60 "$2/turn" true ||
			return 1
	done
}

counter_is_exact() {
	for mount in "$1" "$2" "$1" "$2"; do
		limit sh -c 'for i in $(seq 10); do
			flock "$1/counter.lock" sh -c "
				n=\$(cat \"\$1/counter\" 2>/dev/null)
				echo \$((\${n:-0} + 1)) >\"\$1/counter\"" sh "$1" ||
				exit 1
		done' sh "$mount" &
		track_pid "$!"
		set -- "$@" "$!"
	done
	mount=$1
	shift 2
	for pid in "$@"; do
		wait "$pid" || return 1
		untrack_pid "$pid"
	done
	holds "$mount/counter" 40
	rv=$?
	rm -f "$mount/counter"
	return "$rv"
}

removes_lock_file() {
	for mount in "$1" "$2" "$1" "$2"; do
		py with_file "$mount" 10 &
		track_pid "$!"
		set -- "$@" "$!"
	done
	mount=$1
	shift 2
	for pid in "$@"; do
		wait "$pid" || return 1
		untrack_pid "$pid"
	done
	holds "$mount/removed.n" 40
	rv=$?
	rm -f "$mount/removed.n"
	return "$rv"
}

# Checks that exactly one of six concurrent O_EXCL creations succeeds.
one_winner() {
	rm -f "$WORK"/won.*
	pids=
	for i in 1 2 3 4 5 6; do
		mount=$1
		[ $((i % 2)) = 0 ] || mount=$2
		in_shell bash 'set -C; { echo "$2" >"$1/owner"; } 2>/dev/null &&
			: >"$3"' "$mount" "$i" "$WORK/won.$i" &
		pids="$pids $!"
	done
	for pid in $pids; do
		wait "$pid"
	done
	# shellcheck disable=SC2012 # These names are ours.
	is 1 sh -c 'ls "$1"/won.* | wc -l' sh "$WORK" &&
		rm "$1/owner"
}

# check_locks WHERE MOUNT MOUNT near|far: runs all cases on two mount points,
# which belong to the same node (near) or to different nodes (far).
check_locks() {
	where=$1
	a=$2
	b=$3
	check "$where: an exclusive lock is requested" holder one "$a/lock"
	check "$where: it is granted" gets_lock one
	check "$where: it excludes exclusive locks" busy "$b/lock"
	check "$where: it excludes shared locks" busy -s "$b/lock"
	check "$where: flock -w times out" times_out "$b/lock"
	check "$where: another waits" holder two "$b/lock"
	check "$where: the holder releases it" release_holder one
	check "$where: the waiter gets it" gets_lock two
	check "$where: the waiter releases it" release_holder two
	check "$where: now it is free" free "$a/lock"

	check "$where: a shared lock is requested" holder one "$a/lock" -s
	check "$where: it is granted" gets_lock one
	check "$where: a second shared lock is requested" \
		holder two "$b/lock" -s
	check "$where: it is granted too" gets_lock two
	check "$where: they exclude exclusive locks" busy -x "$a/lock"
	check "$where: an exclusive request waits" holder three "$b/lock" -x
	check "$where: the first holder releases" release_holder one
	check "$where: the second holder releases" release_holder two
	check "$where: the exclusive lock is granted" gets_lock three
	check "$where: it is released" release_holder three

	check "$where: close releases a lock" one_after_the_other "$a" "$b"
	for kind in flock posix ofd; do
		check "$where: $kind: upgrade and downgrade" \
			py upgrade "$a/up.$kind" "$b/up.$kind" "$kind"
		check "$where: $kind: a signal cancels a wait" \
			py interrupt "$a/int.$kind" "$b/int.$kind" "$kind"
		check "$where: $kind: a killed waiter leaves the queue" \
			py killed_waiter "$a/kw.$kind" "$b/kw.$kind" "$kind"
		check "$where: $kind: a killed holder's lock is released" \
			py killed_holder "$a/kh.$kind" "$b/kh.$kind" "$kind"
		echo "# its lock is free after $(tail -n 1 "$OUTPUT")"
	done
	check "$where: two holders upgrade at once" \
		py both_upgrade "$a/both" "$b/both"
	check "$where: posix: ranges" py ranges "$a/r.posix" "$b/r.posix" posix
	check "$where: ofd: ranges" py ranges "$a/r.ofd" "$b/r.ofd" ofd
	check "$where: F_GETLK" py who "$a/who" "$b/who" "$4"
	check "$where: open file descriptions" py ofd "$a/ofd" "$b/ofd"
	check "$where: closing any descriptor releases POSIX locks" \
		py close_drops "$a/c" "$b/c"
	check "$where: a deadlock does not return EDEADLK" \
		py no_deadlock "$a/dead" "$b/dead"
	check "$where: a counter under a lock loses no update" \
		counter_is_exact "$a" "$b"
	check "$where: lock files that are removed" removes_lock_file "$a" "$b"
	check "$where: set -C has one winner" one_winner "$a" "$b"
}

remove_queue() {
	rm -f "$1/queue" "$1/queue.log"
}

must "a node starts" start_cluster 1
check_locks "one node" "$WORK/m1" "$WORK/m1" near
check "one node: $QUEUE wait and are served in order" \
	py queue "$QUEUE" "$WORK/m1"
check "the queue's files are removed" remove_queue "$WORK/m1"

must "a second node joins" join_node 2
must "a third node joins" join_node 3
check "all are connected" all_connected 1 2 3
check_locks "three nodes" "$WORK/m1" "$WORK/m3" far
check_locks "two followers" "$WORK/m2" "$WORK/m3" far
check "three nodes: $QUEUE wait and are served in order" \
	py queue "$QUEUE" "$WORK/m1" "$WORK/m2" "$WORK/m3"

# is_waiting NAME: succeeds if the holder's flock(1) is blocked in a request.
is_waiting() {
	pid=$(cat "$WORK/$1.pid")
	while child=$(cat "/proc/$pid/task/$pid/children") &&
		[ -n "$child" ]; do
		pid=${child%% *}
	done
	grep -q -e fuse -e request_wait "/proc/$pid/wchan"
}

start_waiter() {
	holder "$@" && poll is_waiting "$1"
}

transfer_leadership() {
	in_shell sh 'echo "$2" >"$1/.leader"' "$WORK/m1" "$1" &&
		node_becomes "${1#n}" leader
}

check "a lock is requested on a follower" holder one "$WORK/m2/lock"
check "it is granted" gets_lock one
check "another waits at the third node" start_waiter two "$WORK/m3/lock"
check "leadership moves to node 3" transfer_leadership n3
check "the lock is still held" busy "$WORK/m1/lock"
check "the holder releases it" release_holder one
check "the waiter gets it" gets_lock two
check "another waits at the first node" start_waiter three "$WORK/m1/lock"
check "leadership moves to node 2" transfer_leadership n2
check "the holder releases it" release_holder two
check "the last waiter gets it" gets_lock three
check "the last waiter releases it" release_holder three
check "all stop" stop_cluster

finish
