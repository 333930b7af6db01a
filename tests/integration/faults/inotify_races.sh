#!/bin/sh
#
# Tests that -o inotify changes nothing that programs see, while its helper races
# with them or is killed. Also tests its delay, gaps and the loss of the quorum.
#
# Usage: inotify_races.sh [plain|cache|user [SEED]]
#   cache: with -o cache    user: mount without privileges

. "$(dirname "$0")/../lib/user_lib.sh"
MODE=${1:-plain}
[ "$MODE" != user ] || rerun_as_user "$@"

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/inotify_lib.sh"

SEED=${2:-$(date +%s)}
echo "# seed $SEED: inotify_races.sh $MODE $SEED"
REPLAYED=$(dirname "$0")/replayed.py
OPTIONS=inotify CACHES=false
[ "$MODE" != cache ] || OPTIONS=inotify,cache=600 CACHES=true
if [ "$MODE" = user ] && [ "$(id -u)" = 0 ]; then
	skip_all "cannot switch to an unprivileged user"
fi

# run_case CASE [ARGUMENT...]: runs a case of replayed.py in a new directory.
run_case() {
	name=$1 dir=case$COUNT
	shift
	limit mkdir "$M1/$dir" &&
		limit python3 "$REPLAYED" "$name" "$M2/$dir" "$M1/$dir" "$@"
}

must "node 1 starts" start_cluster 1
must "node 2 joins" join_node 2 -o "$OPTIONS"

# ---- Races --------------------------------------------------------------

if [ -z "$SANITIZER" ]; then
	check "the median delay is below 10 ms" run_case delay 10
	sed 's/^/# /' "$OUTPUT"
	check "a reader does not prevent IN_CREATE" run_case read_first
fi
for kind in link file; do
	for readers in 1 4; do
		check "$readers busy readers of a $kind prevent no event of a rename" \
			run_case busy_readers "$kind" "$readers"
		sed 's/^/# /' "$OUTPUT"
	done
done
check "names are right while both nodes change them" \
	run_case names 20 "$SEED" "$CACHES"
sed 's/^/# /' "$OUTPUT"
check "data, locks and running programs are unaffected" run_case contents 10
sed 's/^/# /' "$OUTPUT"

keep_killing_helper() {
	while sleep 0.1; do
		kill -KILL "$(inotify_helper)" 2>/dev/null
	done
}
in_background keep_killing_helper
check "names are right while the helper is killed" \
	run_case names_during_kills 10 "$SEED" "$CACHES"
check "contents are right while the helper is killed" run_case contents 5
end_process "$BACKGROUND"
check "no event was lost" not has_logged " warning inotify-lost " 2

# ---- Missed events ------------------------------------------------------

has_events() {
	for event in "$@"; do
		poll grep -qx "$event" "$EVENTS" || return 1
	done
}

must "files are created" on_node 1 \
	'mkdir g other && touch g/same g/changed g/gone other/changed other/gone'
check "they are watched" watch_paths g other/changed other/gone
check "their changes are pushed out of the ring" before_replay \
	'chmod 700 g; sleep 0.2; echo 1 | tee g/changed g/new other/changed
	rm g/gone other/gone' 'run_case overflow && limit cat "$M2/.revision"'
check "node 2 reports the gap" poll has_logged " warning inotify-gap " 2
check "the watchers learn of the changes" has_events "MODIFY g/changed" \
	"CREATE g/new" "ATTRIB,ISDIR g/" "MODIFY other/changed" \
	"ATTRIB other/gone"
check "the watchers get no event for an unchanged file" lacks same eval 'take_events && take_events'

# A new helper inherits the daemon's limit, and cannot start with such a stack.
change_without_helper() {
	stack=$(prlimit --pid "$(pid_of 2)" --stack --noheadings --raw --output SOFT) &&
		prlimit --pid "$(pid_of 2)" --stack=4096: &&
		kill -KILL "$(inotify_helper)" && on_node 1 'mkdir g/patient' &&
		sleep 3 && not grep patient "$EVENTS"
	rv=$?
	prlimit --pid "$(pid_of 2)" --stack="$stack:" && return "$rv"
}
check "a change is made while no helper can start" change_without_helper
check "its event is raised later" has_events "CREATE,ISDIR g/patient"

# The kernel raises no event for a write that has failed.
kill_writer_early() {
	exec 5>>"$M2/g/same"
	freeze "$(pid_of 1)"
	in_background sh -c 'echo late >&5'
	sleep 0.5
	end_process "$BACKGROUND"
	kill -CONT "$(pid_of 1)"
	poll holds "$M1/g/same" late
}
check "a local write is applied after its program was killed" kill_writer_early
check "it raises an event" has_events "MODIFY g/same"
exec 5>&-

check "node 1 is stopped before a change is replayed" \
	before_replay 'mkdir g/offline' 'freeze "$(pid_of 1)"'
check "the event needs no quorum" poll grep -q " g/offline$" "$EVENTS"
kill -CONT "$(pid_of 1)"
end_watcher

# ---- Kills --------------------------------------------------------------

# kill_in_churn daemon|both: expects every process to end, and restarts node 2.
kill_in_churn() {
	in_background python3 "$REPLAYED" churn "$M2/g" "$M1/g"
	sleep "0.$((3 + round % 5))"
	helper=$(poll inotify_helper) || return 1
	[ "$1" = daemon ] || kill -KILL "$helper"
	kill_node_of 2 && poll has_ended "$helper" || return 1
	kill "$BACKGROUND" && poll has_ended "$BACKGROUND" || return 1
	untrack_pid "$BACKGROUND"
	launch_node 2 -o "$OPTIONS"
	node_serves 2
}

for round in 1 2 3 4 5; do
	for victim in daemon both; do
		check "round $round: killing $victim leaves no process blocked" \
			kill_in_churn "$victim"
	done
done
check "the restarted node is watched" watch_paths g
check "it raises events" raises 'mkdir g/again' "CREATE,ISDIR g/again"
end_watcher

delete_foreign_files() {
	for _ in $(seq 50); do
		on_node 1 'echo 1 >g/f; chown 2 g/f' && take_events &&
			holds "$M2/g/f" 1 && raises 'rm g/f' "DELETE g/f" || return 1
	done
}

if [ "$(id -u)" = 0 ]; then
	check "node 2 stops" stop_node_of 2
	# The systemd unit does not grant CAP_FOWNER either.
	prefix_of() {
		echo setpriv --bounding-set -fowner unshare --pid --fork --kill-child
	}
	launch_node 2 -o "$OPTIONS"
	check "it starts in a pid namespace" node_serves 2
	check "it is watched" watch_paths g
	check "it raises events" raises 'rmdir g/again' "DELETE,ISDIR g/again"
	check "the directory becomes sticky" on_node 1 'chmod 1777 g; chown 1 g'
	check "other users' files are reported when they are deleted" delete_foreign_files
	end_watcher
	check "it is killed" kill_node_of 2
elif [ "$MODE" != user ]; then
	skip "a node in a pid namespace raises events" "this needs root"
fi

check "the nodes stop" stop_cluster
finish
