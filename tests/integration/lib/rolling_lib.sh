# shellcheck shell=sh
# Rolling restarts of three nodes under load; source it after cluster_lib.sh.

# use MOUNT NAME: appends and reads back until $WORK/stop is there. Notes what
# was acknowledged, what was refused, and the longest time that a call took.
use() {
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
goes_on() {
	poll has_grown "$1" "$(acknowledged "$1")"
}

is_complete() {
	sort "$WORK"/acknowledged.* >"$WORK/wanted"
	limit sort "$1" >"$WORK/found" && cmp "$WORK/wanted" "$WORK/found"
}

# start_load I NAME: programs write and read on the two nodes other than I.
start_load() {
	rm -f "$WORK/stop"
	LOAD_NAMES=
	LOAD_PIDS=
	for other in $(($1 % 3 + 1)) $((($1 + 1) % 3 + 1)); do
		use "$WORK/m$other" "$2.m$other" &
		note_pid "$!"
		LOAD_PIDS="$LOAD_PIDS $!"
		LOAD_NAMES="$LOAD_NAMES $2.m$other"
	done
}

load_goes_on() {
	for load in $LOAD_NAMES; do
		goes_on "$load" || return 1
	done
}

stop_load() {
	: >"$WORK/stop"
	for load in $LOAD_PIDS; do
		wait "$load"
		forget_pid "$load"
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

# restart_under_load I NAME: no call on the other two nodes fails meanwhile.
restart_under_load() {
	start_load "$1" "$2"
	check "programs are at work on the other nodes" load_goes_on
	check "n$1 is restarted" restart "$1"
	check "all are connected again" all_connected 1 2 3
	check "the programs have gone on" load_goes_on
	stop_load
	check "no call has failed" not grep . "$WORK/refused"
}

: >"$WORK/refused"
