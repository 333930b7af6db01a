# shellcheck shell=sh
# Helpers that restart three nodes in turn under load; source after
# cluster_lib.sh.

# run_client MOUNT NAME: appends, writes and reads back until $WORK/stop exists.
# Records the acknowledged lines, the failed calls and the slowest append.
run_client() {
	n=0
	longest=0
	while [ ! -e "$WORK/stop" ]; do
		n=$((n + 1))
		begin=$(now_ms)
		if echo "$2.$n" 2>>"$WORK/refused" >>"$1/log"; then
			echo "$2.$n" >>"$WORK/acknowledged.$2"
		else
			echo "$2.$n was refused" >>"$WORK/refused"
		fi
		took=$(($(now_ms) - begin))
		[ "$took" -le "$longest" ] || longest=$took
		echo "$n" 2>>"$WORK/refused" >"$1/$2" &&
			[ "$(cat "$1/$2" 2>>"$WORK/refused")" = "$n" ] ||
			echo "$2.$n was not read back" >>"$WORK/refused"
	done
	echo "$longest" >"$WORK/longest.$2"
}

acknowledged() {
	wc -l <"$WORK/acknowledged.$1" 2>/dev/null || echo 0
}
has_grown() {
	[ "$(acknowledged "$1")" -gt "$2" ]
}
makes_progress() {
	poll has_grown "$1" "$(acknowledged "$1")"
}

# is_complete FILE: succeeds if FILE has exactly the acknowledged lines.
is_complete() {
	sort "$WORK"/acknowledged.* >"$WORK/wanted"
	limit sort "$1" >"$WORK/found" && cmp "$WORK/wanted" "$WORK/found"
}

# start_load I NAME: starts a client on each of the two nodes other than I.
start_load() {
	rm -f "$WORK/stop"
	LOAD_NAMES=
	LOAD_PIDS=
	for other in $(($1 % 3 + 1)) $((($1 + 1) % 3 + 1)); do
		run_client "$WORK/m$other" "$2.m$other" &
		track_pid "$!"
		LOAD_PIDS="$LOAD_PIDS $!"
		LOAD_NAMES="$LOAD_NAMES $2.m$other"
	done
}

load_makes_progress() {
	for load in $LOAD_NAMES; do
		makes_progress "$load" || return 1
	done
}

stop_load() {
	: >"$WORK/stop"
	for load in $LOAD_PIDS; do
		wait "$load"
		untrack_pid "$load"
	done
	for load in $LOAD_NAMES; do
		echo "# longest call of $load: $(cat "$WORK/longest.$load") ms"
	done
}

restart() {
	stop_node_of "$1" && launch_node "$1" && node_serves "$1"
}

transfer_leadership_to() {
	in_shell bash 'echo "$2" >"$1/.leader"' "$WORK/m$(($1 % 3 + 1))" "n$1" &&
		node_becomes "$1" leader
}

# restart_under_load I NAME: restarts node I and checks that no call on the
# other two nodes fails meanwhile.
restart_under_load() {
	start_load "$1" "$2"
	check "clients are running on the other nodes" load_makes_progress
	check "n$1 is restarted" restart "$1"
	check "all are connected again" all_connected 1 2 3
	check "the clients still make progress" load_makes_progress
	stop_load
	check "no call has failed" not grep . "$WORK/refused"
}

: >"$WORK/refused"
