#!/bin/sh
#
# Tests -o cache=SECONDS under concurrent changes, daemon crashes, loss of
# quorum and a snapshot install. The kernel cache must be invalidated in time,
# and no process may stay blocked.

# shellcheck source=tests/integration/lib/lib.sh
. "$(dirname "$0")/../lib/lib.sh"
# shellcheck source=tests/integration/lib/cluster_lib.sh
. "$(dirname "$0")/../lib/cluster_lib.sh"
# shellcheck source=tests/integration/lib/cache_lib.sh
. "$(dirname "$0")/../lib/cache_lib.sh"

NODE_OPTIONS="--request-timeout 3s"
start_caching_cluster

# ---- Concurrent changes ------------------------------------------------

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

storm_has_progressed() {
	applied=$(status_field 3 applied) && [ "$applied" -ge "$UNTIL" ]
}

# storm ENTRIES: runs these processes until that many entries are applied.
storm() {
	UNTIL=$(($(status_field 3 applied) + $1))
	begin_storm
	poll storm_has_progressed
	rv=$?
	end_storm && return "$rv"
}

check "a directory is created" limit mkdir "$M1/storm"
for _ in 1 2; do
	check "all nodes change and read names" storm 100
	check "all mounts then agree" limit python3 "$COHERENT" \
		equal "$INVALIDATION_LIMIT" "$M1/storm" "$M2/storm" "$M3/storm"
done

# ended_in_storm HOW: ends node 2 while it is invalidating its kernel's cache.
ended_in_storm() {
	UNTIL=$(($(status_field 3 applied) + 50))
	begin_storm
	poll storm_has_progressed || return 1
	"$1" 2 || return 1
	end_storm || return 1
	launch_node 2 -o "cache=$CACHE_SECONDS"
	node_serves 2
}
for how in kill_node_of stop_node_of kill_node_of; do
	check "$how during changes leaves no process blocked" \
		ended_in_storm "$how"
	check "all mounts then agree" limit python3 "$COHERENT" \
		equal "$INVALIDATION_LIMIT" "$M1/storm" "$M2/storm" "$M3/storm"
done

# ---- No quorum ----------------------------------------------------------

check "a key is written" in_shell sh 'echo value >"$1/cut"' "$M1"
check "it is cached" load_into_cache "$M2/cut"
freeze "$(pid_of 1)" "$(pid_of 3)"
fails_to_show() {
	not timeout -k 1 5 stat "$M2/cut" >/dev/null 2>&1
}
check "without a quorum the cached entry is dropped" \
	poll fails_to_show
kill -CONT "$(pid_of 1)" "$(pid_of 3)"
check "with a quorum the key is visible again" poll shows %s "$M2/cut" 6
check "it is cached again" load_into_cache "$M2/cut"

# ---- A snapshot install -------------------------------------------------

fill() {
	mkdir -p "$M1/big" || return 1
	n=0
	while [ "$n" -lt 160 ]; do
		head -c 1048576 /dev/urandom >"$M1/big/$n" || return 1
		n=$((n + 1))
	done
}
installed() {
	[ "$(grep -c 'checkpoint-installed.*result="done"' "$WORK/n2.log")" -ge 1 ]
}
check "a directory is created" limit mkdir "$M1/old"
check "a file is created in it" limit touch "$M1/old/name"
check "both are cached" load_into_cache "$M2/old/name"
exec 5<"$M2/cut"
check "a descriptor's attributes are cached" limit stat -L "/proc/$$/fd/5"
check "a file is created" in_shell sh 'echo value >"$1"' "$M1/removed"
exec 6<"$M2/removed"
check "it is removed while it is open" limit rm "$M1/removed"
check "it can be read" is value limit cat <&6
freeze "$(pid_of 2)"
check "the node is frozen while more is written than the log retains" fill
check "names are changed" limit mv "$M1/old/name" "$M1/old/other"
check "a size is changed" in_shell sh 'echo more >>"$1/cut"' "$M1"
kill -CONT "$(pid_of 2)"
check "the node installs a snapshot" poll installed
check "the old name is gone" poll gone old/name
check "the new name exists" poll limit test -e "$M2/old/other"
check "the descriptor shows the new size" poll descriptor_shows 11
check "the orphan's descriptor is stale" \
	fails_with "Stale file handle" limit cat <&6
exec 5<&- 6<&-

check "the nodes stop" stop_cluster
finish
