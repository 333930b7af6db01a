#!/bin/sh
#
# Locks of flock(2) and fcntl(2): between the programs of one node, and between
# those of different nodes of a cluster, which must not make a difference.
#
# Usage: locks.sh [WAITING]

# shellcheck source=tests/integration/lib/lib.sh
. "$(dirname "$0")/../lib/lib.sh"
# shellcheck source=tests/integration/lib/cluster_lib.sh
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse
QUEUE=${1:-100} # Programs that wait for the same lock.

py() {
	limit python3 "$(dirname "$0")/../lib/locks.py" "$@"
}

# holder NAME FILE [OPTION...]: has the lock from NAME.held to NAME.go.
holder() {
	name=$WORK/$1
	file=$2
	shift 2
	rm -f "$name.held" "$name.go"
	limit flock "$@" "$file" sh -c ': >"$1.held"
		until [ -e "$1.go" ]; do sleep 0.02; done' sh "$name" &
	echo "$!" >"$name.pid"
	note_pid "$!"
}

holds_lock() {
	[ -e "$WORK/$1.held" ]
}

lets_go() {
	: >"$WORK/$1.go"
	pid=$(cat "$WORK/$1.pid")
	wait "$pid"
	rv=$?
	forget_pid "$pid"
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

# gives_up FILE: not before its time.
gives_up() {
	begin=$(now_ms)
	limit flock -w 0.3 -E 77 "$1" true
	[ "$?" = 77 ] || return 1
	took=$(($(now_ms) - begin))
	echo "took $took ms"
	[ "$took" -ge 290 ]
}

# One lock after the other on the same file: what was closed is free, if not at
# once: close(2) does not wait until the others know of it.
one_after_the_other() {
	i=0
	while [ "$i" -lt 50 ]; do
		i=$((i + 1))
		flock -w 60 "$1/turn" true && flock -w 60 "$2/turn" true ||
			return 1
	done
}

counts() {
	for mount in "$1" "$2" "$1" "$2"; do
		limit sh -c 'for i in $(seq 10); do
			flock "$1/counter.lock" sh -c "
				n=\$(cat \"\$1/counter\" 2>/dev/null)
				echo \$((\${n:-0} + 1)) >\"\$1/counter\"" sh "$1" ||
				exit 1
		done' sh "$mount" &
		note_pid "$!"
		set -- "$@" "$!"
	done
	mount=$1
	shift 2
	for pid in "$@"; do
		wait "$pid" || return 1
		forget_pid "$pid"
	done
	holds "$mount/counter" 40
	rv=$?
	rm -f "$mount/counter"
	return "$rv"
}

removes_lock_file() {
	for mount in "$1" "$2" "$1" "$2"; do
		py with_file "$mount" 10 &
		note_pid "$!"
		set -- "$@" "$!"
	done
	mount=$1
	shift 2
	for pid in "$@"; do
		wait "$pid" || return 1
		forget_pid "$pid"
	done
	holds "$mount/removed.n" 40
	rv=$?
	rm -f "$mount/removed.n"
	return "$rv"
}

# One of many makes the file.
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

# all_of WHERE MOUNT MOUNT near|far
all_of() {
	where=$1
	a=$2
	b=$3
	check "$where: a lock" holder one "$a/lock"
	check "$where: is had" gets_lock one
	check "$where: excludes others" busy "$b/lock"
	check "$where: also shared" busy -s "$b/lock"
	check "$where: -w gives up" gives_up "$b/lock"
	check "$where: another waits" holder two "$b/lock"
	check "$where: the first ends" lets_go one
	check "$where: the other has it" gets_lock two
	check "$where: and ends" lets_go two
	check "$where: now it is free" free "$a/lock"

	check "$where: a shared lock" holder one "$a/lock" -s
	check "$where: is had" gets_lock one
	check "$where: another shared one" holder two "$b/lock" -s
	check "$where: is had, too" gets_lock two
	check "$where: no exclusive one" busy -x "$a/lock"
	check "$where: one waits" holder three "$b/lock" -x
	check "$where: the first ends" lets_go one
	check "$where: the second ends" lets_go two
	check "$where: the exclusive one has it" gets_lock three
	check "$where: and ends" lets_go three

	check "$where: closed is free" one_after_the_other "$a" "$b"
	for kind in flock posix ofd; do
		check "$where: $kind: stronger and weaker" \
			py upgrade "$a/up.$kind" "$b/up.$kind" "$kind"
		check "$where: $kind: a signal ends the waiting" \
			py interrupt "$a/int.$kind" "$b/int.$kind" "$kind"
		check "$where: $kind: a killed one waits no more" \
			py killed_waiter "$a/kw.$kind" "$b/kw.$kind" "$kind"
		check "$where: $kind: a killed holder" \
			py killed_holder "$a/kh.$kind" "$b/kh.$kind" "$kind"
		echo "# its lock is free after $(tail -n 1 "$OUTPUT")"
	done
	check "$where: both want it stronger" py both_upgrade "$a/both" "$b/both"
	check "$where: posix: ranges" py ranges "$a/r.posix" "$b/r.posix" posix
	check "$where: ofd: ranges" py ranges "$a/r.ofd" "$b/r.ofd" ofd
	check "$where: F_GETLK" py who "$a/who" "$b/who" "$4"
	check "$where: open file descriptions" py ofd "$a/ofd" "$b/ofd"
	check "$where: closing one drops all" py close_drops "$a/c" "$b/c"
	check "$where: nobody hears EDEADLK" py no_deadlock "$a/dead" "$b/dead"
	check "$where: counting" counts "$a" "$b"
	check "$where: lock files that are removed" removes_lock_file "$a" "$b"
	check "$where: set -C has one winner" one_winner "$a" "$b"
}

is_unlocked() {
	rm -f "$1/queue" "$1/queue.log"
}

check "a node" start_cluster 1
all_of "one node" "$WORK/m1" "$WORK/m1" near
check "one node: $QUEUE wait and are served in order" \
	py queue "$QUEUE" "$WORK/m1"
check "it is removed" is_unlocked "$WORK/m1"

check "a second node" join_node 2
check "a third node" join_node 3
check "all are connected" all_connected 1 2 3
all_of "three nodes" "$WORK/m1" "$WORK/m3" far
all_of "two followers" "$WORK/m2" "$WORK/m3" far
check "three nodes: $QUEUE wait and are served in order" \
	py queue "$QUEUE" "$WORK/m1" "$WORK/m2" "$WORK/m3"

# The flock of a holder that has not got it yet waits in the kernel.
is_waiting() {
	pid=$(cat "$WORK/$1.pid")
	while child=$(cat "/proc/$pid/task/$pid/children") &&
		[ -n "$child" ]; do
		pid=${child%% *}
	done
	grep -q -e fuse -e request_wait "/proc/$pid/wchan"
}

waits_for_it() {
	holder "$@" && poll is_waiting "$1"
}

hands_over() {
	in_shell sh 'echo "$2" >"$1/.leader"' "$WORK/m1" "$1" &&
		node_becomes "${1#n}" leader
}

check "a lock on a follower" holder one "$WORK/m2/lock"
check "is had" gets_lock one
check "another waits at the third node" waits_for_it two "$WORK/m3/lock"
check "another node leads" hands_over n3
check "the lock is held" busy "$WORK/m1/lock"
check "it is given back" lets_go one
check "the next has it" gets_lock two
check "another waits at the first node" waits_for_it three "$WORK/m1/lock"
check "another leads again" hands_over n2
check "it is given back" lets_go two
check "the last has it" gets_lock three
check "it is given back" lets_go three
check "all stop" stop_cluster

finish
