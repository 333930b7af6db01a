#!/bin/sh
#
# Tests what programs keep across a reload, and that the kernel's caches follow
# changes after a crash. continuity.py has the cases.
#
# Usage: reload.sh [slow]    slow: also the cases that wait for a timeout

# shellcheck disable=SC2016 # The inner shells expand their scripts.
. "$(dirname "$0")/../lib/lib.sh"
need_fuse
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/keeper_lib.sh"

CONTINUITY=$(dirname "$0")/continuity.py
NODE_OPTIONS="$RELAXED_OPTIONS --keep-mount --session-timeout 120s"

start() {
	launch_node 1 --bootstrap --read-mode lease && node_becomes 1 leader &&
		join_node 2 -o cache=600,inotify && join_node 3 && all_connected 1 2 3
}

# run_cases reload|crash I TEXT [inotify]: replaces node I's daemon.
run_cases() {
	select_node "$2"
	target=$(pid_of "$2")
	[ "$1" = reload ] || target=$(daemon_pid)
	rm -f "$WORK"/*.result
	hold_start
	check "$3: the programs end" \
		limit "$CONTINUITY" "$1" "$MNT" "$WORK/m3" "$target" "$WORK" "${4:-}"
	let_start
	cases=$("$CONTINUITY" "$1")
	must "$3: there are cases" test -n "$cases"
	for case in $cases; do
		check "$3: $(echo "$case" | tr _ ' ')" is ok cat "$WORK/$case.result"
	done
}

has_no_locks() {
	limit grep -q '"used": *0' "$WORK/m3/.locks"
}

# Node 2 holds two locks, and a watcher reads from it.
start_programs() {
	in_background kept 'exec 3>>"$1/kept" && flock 3 && echo locked &&
		until [ -e "$2/end" ]; do sleep 0.02; done && echo x >&3' "$MNT" "$WORK"
	in_background closed 'exec 3>>"$1/closed" && flock 3 && echo locked &&
		until [ -e "$2/close" ]; do sleep 0.02; done' "$MNT" "$WORK"
	in_background watcher 'exec 3<"$1/.watch" && echo open && sed -u /online/q <&3' "$MNT"
	in_background writer 'exec 3>>"$1/kept" && echo open &&
		until [ -e "$2/write" ]; do sleep 0.02; done && echo x >&3' "$MNT" "$WORK"
	job_says writer open && job_says kept locked &&
		job_says closed locked && job_says watcher open
}

# The unlock that follows the close waits for a quorum.
lose_quorum() {
	stop_node_of 1 && stop_node_of 3 && job_says watcher offline &&
		: >"$WORK/close" && poll test -e "$WORK/closed.status"
}

is_proposing() {
	[ "$(status_field 2 pending)" -ge 2 ] # The unlock is one.
}

regain_quorum() {
	launch_node 3 && node_serves 3
}

# The loader waits for a writer of the FIFO, and only the daemon's gets one.
reload_with_slow_helpers() {
	mkfifo "$WORK/library"
	install_script "[ -n \"\$HUFFLERAFT_KEEPER_CHECK\" ] ||
		{ : >$WORK/library & export LD_PRELOAD=$WORK/library; }"
	reload "$(pid_of 2)" && rm "$WORK/library" && install_program "$BUILT"
}

must "three nodes start" start
run_cases reload 1 "a leader with leases"
run_cases reload 2 "-o cache,inotify" inotify
check "the locks end with the programs" poll has_no_locks
check "another node leads" in_shell sh 'echo n3 >"$1/.leader"' "$WORK/m3"
run_cases crash 2 "a crash" inotify
check "no events were lost" not grep inotify-gap "$NODE_LOG"

must "programs start" start_programs
check "the quorum is lost" lose_quorum
check "the node reloads without it" reload "$(pid_of 2)"
if [ "${1:-}" = slow ]; then
	: >"$WORK/write"
	check "a write waits for the quorum" poll is_proposing
	check "that does not hold up a reload" \
		within $((15000 * TIME_FACTOR)) reload "$(pid_of 2)"
	check "the call fails" job_ends writer 1
fi
check "it serves its local tree" limit ls "$WORK/m2/.stale/kept"
check "the quorum returns" regain_quorum
check "the watcher learns of that" job_ends watcher 0 online
check "a lock that was given up is released" limit flock "$WORK/m3/closed" true
check "the other is still held" not limit flock -n "$WORK/m3/kept" true
: >"$WORK/end"
check "its holder can write" job_ends kept 0
: >"$WORK/write"
check "the other program ends" poll test -e "$WORK/writer.status"
if [ "${1:-}" = slow ]; then
	check "node 2 stops" stop_node_of 2
	launch_node 2 -o cache=600,inotify
	check "it runs the installed program again" node_serves 2
	in_background events 'inotifywait -e create "$1"' "$MNT"
	check "inotifywait starts" job_says events established
	check "helpers that hang at their start do not fail a reload" \
		reload_with_slow_helpers
	check "another node makes a change" limit mkdir "$WORK/m3/late"
	check "a new helper reports it" job_ends events 0 late
fi
check "the nodes stop" stop_cluster

finish
