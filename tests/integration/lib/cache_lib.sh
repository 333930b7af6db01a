# shellcheck shell=sh
# shellcheck disable=SC2034 # The tests use these variables.
# Helpers for the tests of -o cache; source after cluster_lib.sh.

need_fuse
M1=$WORK/m1 M2=$WORK/m2 M3=$WORK/m3
COHERENT=$(dirname "$0")/../lib/coherent.py
CACHE_SECONDS=600 # So long that no cache entry expires during a test.
# Seconds that an invalidation may take on a busy machine.
INVALIDATION_LIMIT=$((10 * TIME_FACTOR))

start_caching_cluster() {
	must "three nodes start with -o cache" \
		start_cluster 3 -o "cache=$CACHE_SECONDS"
	[ "$FAILED" = 0 ] || finish
	check "a file is created" limit touch "$M1/probe"
	check "node 2's kernel caches it" load_into_cache "$M2/probe"
}

# Succeeds if the process has ended, or waits for a daemon or a directory's lock.
has_ended_or_blocked() {
	has_ended "$1" ||
		grep -qE 'request_wait|fuse|rwsem|lookup_slow|walk_component' \
			"/proc/$1/wchan"
}

# is_cached PATH: succeeds if stat(2) returns while node 2's daemon is stopped.
# It is a subshell, because it polls inside another poll.
is_cached() (
	freeze "$(pid_of 2)" || fail_at_finish "node 2 did not stop"
	stat "$1" >/dev/null &
	probe=$!
	poll has_ended_or_blocked "$probe" && has_ended "$probe"
	rv=$?
	kill -CONT "$(pid_of 2)"
	wait "$probe" && return "$rv"
)

# load_into_cache PATH: waits until node 2's kernel has cached the path.
load_into_cache() {
	limit stat "$1" && poll is_cached "$1"
}

# shows FORMAT PATH VALUE: succeeds if stat(1) prints VALUE for FORMAT.
shows() {
	[ "$(limit stat -c "$1" "$2")" = "$3" ]
}

# gone NAME: succeeds if NAME does not exist on node 2.
gone() {
	is_absent "$M2/$1"
}

# descriptor_shows SIZE: succeeds if the file on descriptor 5 has that size.
descriptor_shows() {
	[ "$(limit stat -L -c %s "/proc/$$/fd/5")" = "$1" ]
}

# helper_of I: prints the process ID of node I's helper.
helper_of() {
	pgrep -x -P "$(pid_of "$1")" huffle-cache
}

# Starts a process that changes names and one that reads them on every mount.
begin_storm() {
	STORM=''
	for mount in "$M1" "$M2" "$M3"; do
		for what in "change $mount/storm 1" "stat $mount/storm"; do
			# shellcheck disable=SC2086 # A list of words.
			python3 "$COHERENT" $what 2>/dev/null &
			STORM="$STORM $!"
			track_pid "$!"
		done
	done
}

end_storm() {
	for pid in $STORM; do
		kill -KILL "$pid"
	done
	for pid in $STORM; do
		poll has_ended "$pid" || {
			echo "state $(sed 's/.*) \(.\).*/\1/' "/proc/$pid/stat")," \
				"wchan $(cat "/proc/$pid/wchan")"
			return 1
		}
		wait "$pid" 2>/dev/null
		untrack_pid "$pid"
	done
	return 0
}

has_progressed() {
	applied=$(status_field 3 applied) && [ "$applied" -ge "$UNTIL" ]
}

# await_entries N: waits until node 3 has applied N more entries.
await_entries() {
	UNTIL=$(($(status_field 3 applied) + $1))
	poll has_progressed
}

mounts_agree() {
	limit python3 "$COHERENT" equal "$INVALIDATION_LIMIT" \
		"$M1/storm" "$M2/storm" "$M3/storm"
}
