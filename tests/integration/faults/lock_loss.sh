#!/bin/sh
#
# Locks that are lost: the node of the holder is killed, or paused for longer
# than its session lasts. Then others get them, and what the old holder still
# writes is refused. Without a majority nobody waits for ever.

# shellcheck source=tests/integration/lib/lib.sh
. "$(dirname "$0")/../lib/lib.sh"
# shellcheck source=tests/integration/lib/cluster_lib.sh
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse
NODE_OPTIONS="--request-timeout 3s"

py() {
	limit python3 "$(dirname "$0")/../lib/locks.py" "$@"
}

# behind NAME COMMAND...: a locks.py in the background. It is killed itself at the
# end, and not a timeout(1) that it would outlive.
behind() {
	name=$WORK/said.$1
	shift
	: >"$name"
	python3 "$(dirname "$0")/../lib/locks.py" "$@" >"$name" 2>&1 &
	echo "$!" >"$name.pid"
	note_pid "$!"
}

# Has ended well and has said this.
said() {
	pid=$(cat "$WORK/said.$1.pid")
	wait "$pid"
	rv=$?
	forget_pid "$pid"
	cat "$WORK/said.$1"
	[ "$rv" = 0 ] && [ "$(tr '\n' ' ' <"$WORK/said.$1")" = "$2 " ]
}

says() {
	grep -q "$2" "$WORK/said.$1"
}

exists() {
	[ -e "$WORK/$1" ]
}

# Has ended well, whatever it said.
ended() {
	pid=$(cat "$WORK/said.$1.pid")
	wait "$pid"
	rv=$?
	forget_pid "$pid"
	cat "$WORK/said.$1"
	return "$rv"
}

signal_node() {
	case $2 in
	STOP) freeze "$(pid_of "$1")" ;;
	*) kill "-$2" "$(pid_of "$1")" ;;
	esac
}

# For twice as long as a session lasts.
stays_locked() {
	flock -E 9 -w 4 "$1" true
	[ $? = 9 ]
}

check "three nodes" start_cluster 3 --session-timeout 2s

# ---- Killed ------------------------------------------------------------

check "n3 has a lock" behind holder hold "$WORK/m3/a" flock
check "for sure" poll says holder locked
check "others do not get it" is busy py try "$WORK/m2/a" flock
check "one waits" behind waiter take "$WORK/m2/a" flock
check "really" poll says waiter waits
check "n3 is killed" kill_node_of 3
check "its lock is free after the session" said waiter "waits locked"
launch_node 3 --session-timeout 2s
check "n3 starts again" node_serves 3
check "it has no lock" is locked py try "$WORK/m3/a" flock

# A node that starts again within the time gives up what it had.
check "n3 has a lock" behind holder2 hold "$WORK/m3/b" posix
check "for sure" poll says holder2 locked
check "n3 is killed" kill_node_of 3
launch_node 3 --session-timeout 2s
check "n3 starts again" node_serves 3
check "its lock is free" is locked py try "$WORK/m2/b" posix

# ---- The leader is killed ----------------------------------------------

leader=$(leader_number 1 2 3)
follower=$((leader % 3 + 1))
other=$((follower % 3 + 1))
check "n$follower: a lock" \
	behind kept fenced "$WORK/m$follower/k" "$WORK/ready.k" "$WORK/go.k"
check "is had" poll exists ready.k
check "n$leader, which leads, is killed" kill_node_of "$leader"
check "n$other: writing goes on" \
	poll in_shell bash 'echo v >"$1"' "$WORK/m$other/other"
check "n$other: the lock is not free after two sessions" \
	stays_locked "$WORK/m$other/k"
check "the holder goes on" touch "$WORK/go.k"
check "it has the lock" said kept \
	"write ok read STALE truncate ok lock ok write ok unlock ok lock ok read STALE"
launch_node "$leader" --session-timeout 2s
check "n$leader starts again" node_serves "$leader"
check "all are connected" all_connected 1 2 3

# ---- Paused ------------------------------------------------------------

# paused NODE OTHER: NODE's programs have locks when it stops.
paused() {
	file=p$1
	check "n$1: a lock, and something written" \
		behind "fenced$1" fenced "$WORK/m$1/$file" "$WORK/ready$1" "$WORK/go$1"
	check "n$1: another, for one that will be writing" \
		behind "writer$1" writer "$WORK/m$1/$file.w" "$WORK/readyw$1" "$WORK/gow$1"
	check "n$1: another, for one that has the file mapped" \
		behind "mapper$1" mapper "$WORK/m$1/$file.m" "$WORK/readym$1" "$WORK/gom$1"
	check "n$1: they have them" poll exists "ready$1"
	check "n$1: the second" poll exists "readyw$1"
	check "n$1: the third" poll exists "readym$1"
	check "n$2: what was mapped is written" holds "$WORK/m$2/$file.m" mine!
	check "n$2: one waits" behind "next$1" take "$WORK/m$2/$file" flock second
	check "n$2: really" poll says "next$1" waits
	check "n$1 is paused" signal_node "$1" STOP
	check "n$1: one writes meanwhile" touch "$WORK/gow$1"
	check "n$2: the lock is free after the session" said "next$1" "waits locked"
	check "n$2: the second, too" py take "$WORK/m$2/$file.w" posix second
	check "n$2: and the third" py take "$WORK/m$2/$file.m" posix second
	check "n$1 goes on" signal_node "$1" CONT
	check "n$1: what was written meanwhile is refused" \
		said "writer$1" "write ESTALE"
	check "n$1: the holder goes on" touch "$WORK/go$1"
	check "n$1: is told, until it gives up" said "fenced$1" \
		"write ESTALE read ESTALE truncate ESTALE lock ESTALE write ESTALE unlock ESTALE lock ok read second"
	check "n$2: nothing of it was written" holds "$WORK/m$2/$file" second
	check "n$2: nor of the second" holds "$WORK/m$2/$file.w" second
	check "n$1: the third stores into its mapping" touch "$WORK/gom$1"
	check "n$1: msync says that it is refused" \
		said "mapper$1" "msync ESTALE"
	check "n$2: nothing of that was written" holds "$WORK/m$2/$file.m" second
	check "n$1: .error says why" limit grep -q "has lost its locks" \
		"$WORK/m$1/.error"
	check "all are connected" all_connected 1 2 3
}

follower=3
[ "$(leader_number 1 2 3)" != 3 ] || follower=2
paused "$follower" 1
leader=$(leader_number 1 2 3)
paused "$leader" $((leader % 3 + 1))

# A pause that is shorter than the session costs nothing.
check "a lock" behind short fenced "$WORK/m1/s" "$WORK/ready.s" "$WORK/go.s"
check "is had" poll exists ready.s
check "a short pause" signal_node 1 STOP
check "of its node" signal_node 1 CONT
check "all are connected" all_connected 1 2 3
check "it goes on" touch "$WORK/go.s"
check "it has the lock" said short \
	"write ok read STALE truncate ok lock ok write ok unlock ok lock ok read STALE"

# ---- No majority -------------------------------------------------------

check "n1 has a lock" behind keeper hold "$WORK/m1/q" flock
check "for sure" poll says keeper locked
check "one waits" behind waiting fails "$WORK/m1/q" ETIMEDOUT ESTALE
check "really" poll says waiting waits
check "n2 is paused" signal_node 2 STOP
check "n3 is paused" signal_node 3 STOP
check "its waiting ends" within 8000 ended waiting
check "no lock is given" fails_with "Read-only|timed out|Stale" \
	limit flock -n "$WORK/m1/q2" true
check "n2 goes on" signal_node 2 CONT
check "n3 goes on" signal_node 3 CONT
check "locks can be had again" poll limit flock -n "$WORK/m1/q3" true
check "n1: all are connected" all_connected 1 2 3
kill "$(cat "$WORK/said.keeper.pid")"

# ---- A database with locks ---------------------------------------------

check "n1 has a lock" behind last hold "$WORK/m1/r" flock
check "for sure" poll says last locked
check "n2 knows it" is busy py try "$WORK/m2/r" flock
check "n2 stops" stop_node_of 2
check "its database is right" \
	limit "$HUFFCTL" check --data-dir "$WORK/d2"
check "and has the lock" in_shell sh \
	'"$1" dump --data-dir "$2" | grep -c "^lock "' "$HUFFCTL" "$WORK/d2"
kill "$(cat "$WORK/said.last.pid")"
check "all stop" stop_cluster

finish
