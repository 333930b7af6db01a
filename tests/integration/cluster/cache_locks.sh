#!/bin/sh
#
# Tests that with -o cache, a lock, a revision, an event and the result of a
# transaction reach a program only after earlier changes are invalidated.
#
# Usage: cache_locks.sh [ROUNDS [OPTION...]]
#   With ROUNDS, two nodes also make that many updates under each kind of lock,
#   and a lock is granted inside a snapshot.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/cache_lib.sh"
. "$(dirname "$0")/../lib/background_lib.sh"
. "$(dirname "$0")/../lib/watch_lib.sh"

[ "$(id -u)" = 0 ] || skip_all "mounting a tmpfs needs root"
ROUNDS=${1:-0}
[ $# = 0 ] || shift
# Node 2 must keep its session while it is frozen and falls behind the log.
NODE_OPTIONS="$NODE_OPTIONS --session-timeout 5m -o cache=$CACHE_SECONDS $*"
must "three nodes start" start_cluster 3

# replace VALUE: renames a new file over d/key on node 1. The old file keeps a
# name, so node 2 can still read it through a stale one.
replace() {
	in_shell sh 'cd "$1" && ln -f key old && echo "$2" >new && mv new key' \
		"$M1/d" "$1"
}

# Waits until node 2 has applied node 1's changes. Listings are never cached.
catch_up() {
	limit ls "$M2" >/dev/null
}

is_waiting() {
	limit grep -q '"waiting": *true' "$M1/.locks"
}

# ---- A slow helper ------------------------------------------------------

# reader NAME SCRIPT: runs the script in node 2's mount, and then prints d/key.
reader() {
	background "$1" sh -c "cd \"\$1\" && $2 && cat d/key" sh "$M2"
}

# Succeeds if the reader has ended, or one of its processes waits for the daemon.
is_blocked() {
	for pid in $(cat "$WORK/$1.job") $(pgrep -s "$(cat "$WORK/$1.job")"); do
		has_ended_or_blocked "$pid" && return
	done
	return 1
}

reads() {
	exits "$1" 0 && is "$2" tail -n 1 "$WORK/$1.out"
}

must "files are created" in_shell sh \
	'cd "$1" && mkdir d signal && touch queued free && echo 0 >d/key' "$M1"
check "the key is cached" poll load_into_cache "$M2/d/key"
exec 5<"$M1/queued"
check "node 1 takes a lock" limit flock 5
reader queued 'exec 5<&- 6<queued && flock 6'
check "node 2 waits for it" poll is_waiting
reader line 'exec 6<.watch && echo open &&
	until read -r _ op _ <&6 && [ "$op" = moved_to ]; do :; done'
check "node 2 reads .watch" prints line open
READERS='queued line free revision watch txn'
case $* in
*inotify*)
	READERS="$READERS event"
	reader event 'inotifywait -e create signal'
	check "node 2 has an inotify watch" prints event established
	;;
esac

freeze "$(helper_of 2)"
check "the key is replaced" replace 1
check "node 1 unlocks" limit flock -u 5
check "it creates a name" limit mkdir "$M1/signal/done"
check "node 2 applies that" catch_up
reader free 'exec 6<free && flock -n 6'
reader revision 'read -r _ <.revision'
reader watch 'exec 6<.watch'
reader txn 'echo "{\"put\":[{\"path\":\"t\",\"value\":\"1\"}]}" >.txn'
for name in free revision watch txn; do
	check "$name: the reader has started" poll is_blocked "$name"
done
check "the transaction is applied" poll holds "$M1/t" 1
kill -CONT "$(helper_of 2)"
for name in $READERS; do
	check "$name: the reader gets the new value" reads "$name" 1
done

check "another file is created" in_shell sh 'echo 0 >"$1"' "$M1/d/serial"
check "it is cached" poll load_into_cache "$M2/d/serial"
check "a directory is cached" poll load_into_cache "$M2/signal/done"
exec 6<"$M2/d/serial"
freeze "$(helper_of 2)"
check "it is replaced, and has no name left" \
	in_shell sh 'cd "$1" && echo 1 >new && mv new serial' "$M1/d"
check "the directory is replaced" \
	in_shell sh 'rmdir "$1" && mkdir "$1"' "$M1/signal/done"
check "node 2 applies that" catch_up
check "the owner of a lock file gets the new value, also after a repeated stat" \
	is 1 in_shell sh 'cd "$1" && mkdir owned && [ -d ../signal/done ] &&
		read -r value <serial && echo "$value"' "$M2/d"
check "the old file can be reopened through its descriptor" holds /dev/fd/6 0
kill -CONT "$(helper_of 2)"
exec 6<&-

# ---- A snapshot, and contention -----------------------------------------

if [ "$ROUNDS" != 0 ]; then
	check "node 1 takes the lock again" limit flock 5
	reader snapshot 'exec 5<&- 6<queued && flock 6'
	check "node 2 waits for it" poll is_waiting
	check "the key is cached" load_into_cache "$M2/d/key"
	freeze "$(helper_of 2)" "$(pid_of 2)"
	check "the key is replaced" replace 2
	check "node 1 unlocks" limit flock -u 5
	check "node 2 falls behind the log" outrun_the_log
	kill -CONT "$(pid_of 2)"
	check "it installs a snapshot" \
		poll grep -q 'checkpoint-installed.*result="done"' "$WORK/n2.log"
	sleep 1.5 # The daemon finds the grant meanwhile.
	kill -CONT "$(helper_of 2)"
	check "the reader gets the new value" reads snapshot 2

	for kind in flock try_flock lockf try_lockf mkdir excl link; do
		check "$kind: a directory is created" limit mkdir "$M1/$kind"
		check "$kind: no update is lost" timeout 200 python3 "$COHERENT" \
			count "$kind" "$ROUNDS" "$M2/$kind" "$M3/$kind"
	done
	check "the kernel's link count stays above 0" timeout 200 python3 "$COHERENT" \
		relink "$ROUNDS" "$M3/link" "$M2/link"
fi
exec 5<&-

# ---- A name that cannot be invalidated ----------------------------------

check "node 2 stops" stop_node_of 2
launch_node 2 --request-timeout "$((3 * TIME_FACTOR))s"
check "it starts with a short timeout" node_serves 2
[ "$FAILED" = 0 ] || finish
background refused python3 "$COHERENT" refused "$M1" "$M2"
check "it holds some locks" prints refused ready
check "it reads .watch" follow 2
check "the key is cached" poll load_into_cache "$M2/d/key"
check "a tmpfs covers its directory" limit mount -t tmpfs tmpfs "$M2/d"
check "the key is replaced" replace 3
check "node 2 applies that" catch_up
reader revision 'cat .revision'
background txn "$HUFFCTL" put "$M2/t" </dev/null
check "lock requests fail and change no lock" ends_on refused USR1 0
check ".revision cannot be opened" exits revision 1
check ".error has the cause" limit grep "kernel's cache" "$M2/.error"
check ".health reports the stale cache" poll limit grep "^cache-stale: " "$M2/.health"
check "a transaction reports its result" exits txn 0
check "the lines of .watch arrive" poll grep -q 'moved_to d/key' "$WORK/lines2"
check "the tmpfs is unmounted" poll limit umount "$M2/d"
check "a lock is granted again" poll is 3 limit flock "$M2/free" cat "$M2/d/key"
check "the node is healthy again" poll holds "$M2/.health" ok

check "the nodes stop" stop_cluster
finish
