#!/bin/sh
#
# Checks that inotify is on unless it is switched off, and that it does not keep a mount busy.
#
# Usage: inotify_default.sh [user]    as an unprivileged user

. "$(dirname "$0")/../lib/user_lib.sh"
[ "${1:-}" != user ] || rerun_as_user "$@"

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/keeper_lib.sh"
. "$(dirname "$0")/../lib/inotify_lib.sh"

CONF=$WORK/conf

# start [OPTION...]: starts node 2, which is a learner.
start() {
	launch_node 2 --keep-mount --config "$CONF" --learner --join "$(address_of 1)" "$@" && node_serves 2
}

helper() {
	pgrep -x -P "$(daemon_pid)" huffle-inotify
}

notices() {
	watch_paths . && raises "mkdir new$COUNT" "CREATE,ISDIR ./new$COUNT"
}

# Leaves the helper stopped if it is in the middle of a call.
catch_helper() {
	freeze "$HELPER" || return 1
	find "/proc/$HELPER/fd" -lname '*/key' | grep . && return
	kill -CONT "$HELPER"
	return 1
}

# unmounts_beside_writes SUBJECT: unmounts node 2 in the middle of a call of its helper.
unmounts_beside_writes() {
	in_background sh -c 'while echo x >"$0/key"; do :; done' "$M1"
	HELPER=$(helper)
	POLL_PERIOD=0 must "the helper is caught in a call" poll catch_helper
	check "fusermount3 -u of $1 works beside remote writes" limit fusermount3 -u "$M2"
	kill -CONT "$HELPER"
	NODE_PID=$(pid_of 2)
	check "the unmount stops $1 while the writes go on" ends_with 0
	end_process "$BACKGROUND"
}

# Only a daemon with CAP_SYS_PTRACE can inspect a program after PR_SET_DUMPABLE.
call_unidentified() {
	limit python3 -c 'import ctypes, os, sys
ctypes.CDLL(None).prctl(4, 0)
os.listdir(sys.argv[1])' "$M2" && has_logged inotify-everywhere 2
}

echo "inotify = false" >"$CONF"
must "two nodes start" eval 'start_cluster 1 && start'
check "a node with inotify off has no helper" not helper
: >"$CONF"
check "a mount without inotify reloads although the default is on" reload "$(pid_of 2)"
check "it reloads again" reload "$(pid_of 2)"
must "its daemon crashes" crash_daemon
check "it returns after the crash" node_serves 2
check "inotify stays off until a restart" not helper
must "node 2 restarts" eval 'stop_node_of 2 && start'
check "a node without the setting raises an event for a remote change" notices
end_watcher

if [ "$(id -u)" = 0 ] || unshare -Um true 2>/dev/null; then
	unmounts_beside_writes "a node"
	# An unidentified call of root's counts as a fanotify mark, which keeps the mount busy.
	if [ "$(id -u)" != 0 ]; then
		must "node 2 meets a caller that it cannot inspect" eval 'start && poll call_unidentified'
		unmounts_beside_writes "a node that cannot inspect a user"
	fi
else
	skip "fusermount3 -u works beside remote writes" "the helper can use no copy of the mount"
	must "node 2 stops" stop_node_of 2
fi

if [ "$(id -u)" = 0 ] && [ -z "$SANITIZER" ]; then
	check "a node without /proc starts and serves" limit unshare --mount sh -ec \
		'mount -t tmpfs tmpfs /proc; "$@" "$0"; echo 1 >"$0/key"; rm "$0/key"; umount "$0"' "$M2" \
		"$HUFFLERAFT" --data-dir "$WORK/alone" --listen "$(address_of 3)" --bootstrap --log-file "$WORK/n3.log"
	check "that node warns that it raises no events" poll has_logged "inotify-lost .*needs /proc" 3
	must "that node stops" poll has_logged " stopped " 3
fi
# /proc/self/exe is then the loader, which cannot be the helper. A static program has none.
LOADER=$(ldd "$BUILT" 2>/dev/null | grep -o '/[^ ]*/ld-[^ ]*' | tail -n 1)
if [ -n "$LOADER" ] && [ -z "$SANITIZER" ]; then
	prefix_of() {
		echo "$LOADER"
	}
	must "a node starts through the dynamic loader" eval 'launch_node 2 && node_serves 2'
	check "that node warns that its helper cannot start" has_logged "inotify-lost .*cannot start" 2
	must "that node stops" stop_node_of 2
	check "with --inotify, that node fails to start" refuses 1 "mounting on" --inotify
fi
prefix_of() {
	:
}
check "a read-only mount starts without the setting" start -o ro
check "it logs that it raises no events" has_logged "inotify-off .*read-only" 2
check "the nodes stop" stop_cluster
finish
