#!/bin/sh
#
# -o cache=SECONDS when much happens at once, when daemons are killed, when a
# node is cut off, and when it gets another database: what the kernel keeps is
# dropped in time, and nobody is left behind waiting.

# shellcheck source=tests/integration/lib/lib.sh
. "$(dirname "$0")/../lib/lib.sh"
# shellcheck source=tests/integration/lib/cluster_lib.sh
. "$(dirname "$0")/../lib/cluster_lib.sh"
# shellcheck source=tests/integration/lib/cache_lib.sh
. "$(dirname "$0")/../lib/cache_lib.sh"

NODE_OPTIONS="--request-timeout 3s"
start_caching_cluster

# ---- Many at once ------------------------------------------------------

# Everybody changes and looks, on all mounts.
begin_storm() {
	STORM=''
	for mount in "$M1" "$M2" "$M3"; do
		for what in "change $mount/storm 1" "look $mount/storm"; do
			# shellcheck disable=SC2086 # Words.
			python3 "$COHERENT" $what 2>/dev/null &
			STORM="$STORM $!"
			note_pid "$!"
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
		forget_pid "$pid"
	done
	return 0
}

have_stormed() {
	applied=$(node_says 3 applied) && [ "$applied" -ge "$UNTIL" ]
}

# storm ENTRIES
storm() {
	UNTIL=$(($(node_says 3 applied) + $1))
	begin_storm
	poll have_stormed
	rv=$?
	end_storm && return "$rv"
}

check "a directory" limit mkdir "$M1/storm"
for _ in 1 2; do
	check "a storm" storm 100
	check "then all show the same" limit python3 "$COHERENT" \
		equal "$SOON" "$M1/storm" "$M2/storm" "$M3/storm"
done

# ended_in_storm HOW: a daemon ends while its kernel is told of changes.
ended_in_storm() {
	UNTIL=$(($(node_says 3 applied) + 50))
	begin_storm
	poll have_stormed || return 1
	"$1" 2 || return 1
	end_storm || return 1
	launch_node 2 -o "cache=$KEEP"
	node_serves 2
}
for how in kill_node_of stop_node_of kill_node_of; do
	check "$how in a storm leaves nobody behind" ended_in_storm "$how"
	check "and all show the same" limit python3 "$COHERENT" \
		equal "$SOON" "$M1/storm" "$M2/storm" "$M3/storm"
done

# ---- Cut off ------------------------------------------------------------

check "a key" in_shell sh 'echo value >"$1/cut"' "$M1"
check "it is remembered" remember "$M2/cut"
freeze "$(pid_of 1)" "$(pid_of 3)"
fails_to_show() {
	not timeout -k 1 5 stat "$M2/cut" >/dev/null 2>&1
}
check "without the others the node shows nothing of before" \
	poll fails_to_show
kill -CONT "$(pid_of 1)" "$(pid_of 3)"
check "with them it does" poll shows %s "$M2/cut" 6
check "and it is remembered again" remember "$M2/cut"

# ---- Another database ---------------------------------------------------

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
check "a directory" limit mkdir "$M1/old"
check "a name in it" limit touch "$M1/old/name"
check "both are remembered" remember "$M2/old/name"
exec 5<"$M2/cut"
check "a descriptor is" limit stat -L "/proc/$$/fd/5"
check "a file" in_shell sh 'echo value >"$1"' "$M1/removed"
exec 6<"$M2/removed"
check "is removed while it is open" limit rm "$M1/removed"
check "it can be read" is value limit cat <&6
freeze "$(pid_of 2)"
check "the node is stopped; more is written than the log keeps" fill
check "names are changed" limit mv "$M1/old/name" "$M1/old/other"
check "a size is" in_shell sh 'echo more >>"$1/cut"' "$M1"
kill -CONT "$(pid_of 2)"
check "it gets the database" poll installed
check "the name is gone" poll gone old/name
check "the other is there" poll limit test -e "$M2/old/other"
check "the descriptor shows the new size" poll descriptor_shows 11
check "the removed file is gone for who has it open, too" \
	fails_with "Stale file handle" limit cat <&6
exec 5<&- 6<&-

check "the nodes stop" stop_cluster
finish
