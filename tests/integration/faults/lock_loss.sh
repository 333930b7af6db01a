#!/bin/sh
#
# Tests the loss of locks when the holder's node is killed, or paused for longer
# than its session timeout. Waiters must then get the lock, and the old holder's
# writes must be refused. Without a quorum, no wait may last for ever.
#
# Usage: lock_loss.sh [short]      short: only node 3 loses locks

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse
SHORT=false
[ "${1:-}" != short ] || SHORT=true
"$UNTIMED" || NODE_OPTIONS="--request-timeout 3s --session-timeout 2s"

py() {
	limit python3 "$(dirname "$0")/../lib/locks.py" "$@"
}

# spawn NAME COMMAND...: starts a command of locks.py. It runs without
# timeout(1), so that the cleanup kills the program itself.
spawn() {
	name=$WORK/printed.$1
	shift
	: >"$name"
	python3 "$(dirname "$0")/../lib/locks.py" "$@" >"$name" 2>&1 &
	echo "$!" >"$name.pid"
	track_pid "$!"
}

# printed NAME TEXT: waits for the program and expects success and this output.
printed() {
	ended "$1" && [ "$(tr '\n' ' ' <"$WORK/printed.$1")" = "$2 " ]
}

has_printed() {
	grep -q "$2" "$WORK/printed.$1"
}

exists() {
	[ -e "$WORK/$1" ]
}

# ended NAME: waits for the program and expects success.
ended() {
	pid=$(cat "$WORK/printed.$1.pid")
	poll has_ended "$pid" || return 1
	wait "$pid"
	rv=$?
	untrack_pid "$pid"
	cat "$WORK/printed.$1"
	return "$rv"
}

is_alive() {
	not has_ended "$(cat "$WORK/printed.$1.pid")"
}

# still_waits NAME: expects the program to be alive, and not to have got its lock or result.
still_waits() {
	is_alive "$1" && not grep -vx waits "$WORK/printed.$1"
}

signal_node() {
	case $2 in
	STOP) freeze "$(pid_of "$1")" ;;
	*) kill "-$2" "$(pid_of "$1")" ;;
	esac
}

# stays_locked FILE: expects the lock to stay held for two session timeouts.
stays_locked() {
	flock -E 9 -w 4 "$1" true
	[ $? = 9 ]
}

# Shared mappings need Linux 6.6, so only the long run has them.
check_mapped() {
	"$SHORT" || check "$@"
}

# check_paused_holder NODE OTHER: pauses NODE while its programs hold locks, and
# takes the locks on OTHER.
check_paused_holder() {
	file=p$1
	must "n$1: a first holder locks and writes" \
		spawn "fenced$1" fenced "$WORK/m$1/$file" \
			"$WORK/ready$1" "$WORK/go$1"
	must "n$1: a second holder locks, and will write" \
		spawn "writer$1" writer "$WORK/m$1/$file.w" \
			"$WORK/readyw$1" "$WORK/gow$1"
	check_mapped "n$1: a third holder locks a mapped file" \
		spawn "mapper$1" mapper "$WORK/m$1/$file.m" \
			"$WORK/readym$1" "$WORK/gow$1"
	must "n$1: a fourth holder locks, and will truncate" \
		spawn "truncator$1" truncator "$WORK/m$1/$file.t" \
			"$WORK/readyt$1" "$WORK/got$1"
	check "n$1: the fourth can truncate under its lock" poll exists "readyt$1"
	check "n$1: the first has its lock" poll exists "ready$1"
	check "n$1: the second has its lock" poll exists "readyw$1"
	check_mapped "n$1: the third has its lock" poll exists "readym$1"
	check_mapped "n$2: the mapped write is visible" holds "$WORK/m$2/$file.m" mine!
	must "n$2: a program requests the first lock" \
		spawn "next$1" take "$WORK/m$2/$file" flock second
	check "n$2: it waits" poll has_printed "next$1" waits
	check "n$2: the first lock is held until the pause" is busy py try "$WORK/m$2/$file" flock
	check "n$2: the second lock is held until the pause" is busy py try "$WORK/m$2/$file.w" posix
	check "n$1 is paused" signal_node "$1" STOP
	must "n$1: the second and third holders write during the pause" \
		touch "$WORK/gow$1"
	check "n$2: the waiter gets the lock when the session expires" \
		printed "next$1" "waits locked"
	check "n$2: the second lock is free" \
		py take "$WORK/m$2/$file.w" posix second
	check_mapped "n$2: the third lock is free" \
		py take "$WORK/m$2/$file.m" posix second
	check "n$2: the fourth lock is free" \
		py take "$WORK/m$2/$file.t" posix second
	check "n$1: the write during the pause has no result yet" still_waits "writer$1"
	check "n$1 resumes" signal_node "$1" CONT
	check "n$1: the write during the pause is refused" \
		printed "writer$1" "write ESTALE"
	check_mapped "n$1: the msync during the pause fails with ESTALE" \
		printed "mapper$1" "msync ESTALE"
	must "n$1: the first holder continues" touch "$WORK/go$1"
	check "n$1: it gets ESTALE until it unlocks" printed "fenced$1" \
		"write ESTALE read ESTALE truncate ESTALE lock ESTALE write ESTALE unlock ESTALE lock ok read second"
	check "n$2: the first holder's writes were not applied" \
		holds "$WORK/m$2/$file" second
	check "n$2: the second holder's write was not applied" \
		holds "$WORK/m$2/$file.w" second
	check "n$1: beside a lost lock, the program truncate works" \
		limit truncate -s 4 "$WORK/m$1/$file.t"
	check "n$1: beside a lost lock, the next holder can truncate" \
		py truncate_locked "$WORK/m$1/$file.t"
	must "n$2: the file is written again" py take "$WORK/m$2/$file.t" posix second
	must "n$1: the fourth holder continues" touch "$WORK/got$1"
	check "n$1: a lost fcntl lock stops every truncation by its process" \
		printed "truncator$1" "ftruncate ESTALE truncate ESTALE open ESTALE"
	check "n$2: no such truncation was applied" holds "$WORK/m$2/$file.t" second
	check_mapped "n$2: the mapped write was not applied" \
		holds "$WORK/m$2/$file.m" second
	check "n$1: .error says why" limit grep -q "has lost its locks" \
		"$WORK/m$1/.error"
	check "all are connected" all_connected 1 2 3
}

must "three nodes start" start_cluster 3

# ---- Killed ------------------------------------------------------------

must "a program on n3 requests a lock" \
	spawn holder hold "$WORK/m3/a" flock
check "it is granted" poll has_printed holder locked
check "others do not get it" is busy py try "$WORK/m2/a" flock
must "a program on n2 requests it" spawn waiter take "$WORK/m2/a" flock
check "it waits" poll has_printed waiter waits
check "the lock is held until the kill" still_waits waiter
check "n3 is killed" kill_node_of 3
check "the waiter gets the lock when the session expires" \
	printed waiter "waits locked"
check "the holder has outlived its node" is_alive holder
launch_node 3
check "n3 starts again" node_serves 3
check "its old lock is gone" is locked py try "$WORK/m3/a" flock

# A node that restarts within its session timeout releases its old locks.
must "a program on n3 requests a lock" \
	spawn holder2 hold "$WORK/m3/b" posix
check "it is granted" poll has_printed holder2 locked
check "others do not get the second lock" is busy py try "$WORK/m2/b" posix
check "n3 is killed" kill_node_of 3
launch_node 3
check "n3 starts again" node_serves 3
! "$UNTIMED" || must "n3 has a new session" limit touch "$WORK/m3/b"
check "its lock is free" is locked py try "$WORK/m2/b" posix
check "the second holder has outlived its node" is_alive holder2

if "$SHORT"; then
	check_paused_holder 3 1
	check "all stop" stop_cluster
	finish
fi

# ---- The leader is killed ----------------------------------------------

leader=$(leader_number 1 2 3)
follower=$((leader % 3 + 1))
other=$((follower % 3 + 1))
must "n$follower: a program requests a lock" \
	spawn kept fenced "$WORK/m$follower/k" "$WORK/ready.k" "$WORK/go.k"
check "it is granted" poll exists ready.k
check "n$leader, which leads, is killed" kill_node_of "$leader"
check "n$other: writes continue" \
	poll in_shell bash 'echo v >"$1"' "$WORK/m$other/other"
check "n$other: the lock is not free after two sessions" \
	stays_locked "$WORK/m$other/k"
must "the holder continues" touch "$WORK/go.k"
check "it still has the lock" printed kept \
	"write ok read STALE truncate ok lock ok write ok unlock ok lock ok read STALE"
launch_node "$leader"
check "n$leader starts again" node_serves "$leader"
check "all are connected" all_connected 1 2 3

# ---- Paused ------------------------------------------------------------

follower=3
[ "$(leader_number 1 2 3)" != 3 ] || follower=2
check_paused_holder "$follower" 1
leader=$(leader_number 1 2 3)
check_paused_holder "$leader" $((leader % 3 + 1))

# Locks survive a pause that is shorter than the session timeout.
must "a program requests a lock" \
	spawn short fenced "$WORK/m1/s" "$WORK/ready.s" "$WORK/go.s"
check "it is granted" poll exists ready.s
check "its node is paused briefly" signal_node 1 STOP
check "its node resumes" signal_node 1 CONT
check "all are connected" all_connected 1 2 3
must "the holder continues" touch "$WORK/go.s"
check "it still has the lock" printed short \
	"write ok read STALE truncate ok lock ok write ok unlock ok lock ok read STALE"

# ---- No quorum ---------------------------------------------------------

must "a program on n1 requests a lock" \
	spawn keeper hold "$WORK/m1/q" flock
check "it is granted" poll has_printed keeper locked
must "another program requests it" \
	spawn waiting fails "$WORK/m1/q" ETIMEDOUT ESTALE
check "it waits" poll has_printed waiting waits
check "n2 is paused" signal_node 2 STOP
check "n3 is paused" signal_node 3 STOP
check "the wait ends with an error" within 8000 ended waiting
check "no lock is granted" fails_with "Read-only|timed out|Stale" \
	limit flock -n "$WORK/m1/q2" true
check "n2 resumes" signal_node 2 CONT
check "n3 resumes" signal_node 3 CONT
check "locks are granted again" poll limit flock -n "$WORK/m1/q3" true
check "n1: all are connected" all_connected 1 2 3
kill "$(cat "$WORK/printed.keeper.pid")"

# ---- A database with locks ---------------------------------------------

must "a program on n1 requests a lock" \
	spawn last hold "$WORK/m1/r" flock
check "it is granted" poll has_printed last locked
check "n2 sees the lock" is busy py try "$WORK/m2/r" flock
check "n2 stops" stop_node_of 2
check "its database is consistent" \
	limit "$HUFFCTL" check --data-dir "$WORK/d2"
check "its database has the lock" in_shell sh \
	'"$1" dump --data-dir "$2" | grep -c "^lock "' "$HUFFCTL" "$WORK/d2"
kill "$(cat "$WORK/printed.last.pid")"
check "all stop" stop_cluster

finish
