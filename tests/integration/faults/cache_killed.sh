#!/bin/sh
#
# Kills a daemon with -o cache, its helper process, or both, while the helper
# competes with programs for a directory's lock. No process may stay blocked,
# although nothing aborts the connection, and no name may stay stale.
#
# Usage: cache_killed.sh [ROUNDS [user]]    user: mount without privileges

. "$(dirname "$0")/../lib/user_lib.sh"
[ "${2:-}" != user ] || rerun_as_user "$@"

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/cache_lib.sh"

ROUNDS=${1:-10}
if [ "${2:-}" = user ] && [ "$(id -u)" = 0 ]; then
	skip_all "cannot switch to an unprivileged user"
fi
start_caching_cluster
must "a directory is created" limit mkdir "$M1/storm"

has_new_helper() {
	new=$(helper_of 2) && [ "$new" != "$HELPER" ]
}

# Fails if the connection has survived, because the call then blocks.
mount_is_dead() {
	fails_with "not connected|connection abort" limit stat -f "$M2"
}

# kill_in_storm VICTIM: daemon, helper or both.
kill_in_storm() {
	DAEMON=$(pid_of 2) HELPER=$(helper_of 2)
	begin_storm
	limit python3 "$COHERENT" catch "$DAEMON" "$HELPER" || return 1
	case $1 in
	daemon) kill -KILL "$DAEMON" ;;
	helper) kill -KILL "$HELPER" && kill -CONT "$DAEMON" ;;
	both) kill -KILL "$HELPER" "$DAEMON" ;;
	esac
	poll has_ended "$HELPER" || return 1
	if [ "$1" = helper ]; then
		poll has_new_helper && await_entries 20 && end_storm
		return
	fi
	NODE_PID=$DAEMON
	ends_with 137 && mount_is_dead && end_storm || return 1
	launch_node 2 -o "cache=$CACHE_SECONDS"
	node_serves 2
}

for round in $(seq "$ROUNDS"); do
	for victim in daemon helper both; do
		check "round $round: killing $victim leaves no process blocked" \
			kill_in_storm "$victim"
		[ "$FAILED" = 0 ] || finish
		check "all mounts then agree" mounts_agree
	done
done

check "the nodes stop" stop_cluster
finish
