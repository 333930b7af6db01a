# shellcheck shell=sh
# Helpers for the tests of -o inotify; source after cluster_lib.sh. Node 1 makes
# the changes, and node 2 is watched.

need_fuse
M1=$WORK/m1 M2=$WORK/m2
EVENTS=$WORK/events

inotify_helper() {
	pgrep -x -P "$(pid_of 2)" huffle-inotify
}

# in_background COMMAND...: starts a program and sets BACKGROUND to its ID.
in_background() {
	"$@" &
	BACKGROUND=$!
	track_pid "$BACKGROUND"
}

end_process() {
	kill "$1"
	wait "$1" 2>/dev/null
	untrack_pid "$1"
}

# watch_paths PATH...: replaces the watcher with one for these paths, which are
# relative to node 2's mount. Earlier changes raise no more events afterwards.
watch_paths() {
	end_watcher
	limit mkdir -p "$M1/marks" && limit ls "$M2/marks" >/dev/null || return 1
	: >"$WORK/watcher"
	(cd "$M2" && exec inotifywait --monitor --format '%e %w%f' \
		-e create,moved_to,moved_from,modify,close_write,attrib,delete,delete_self \
		marks "$@") >>"$EVENTS" 2>>"$WORK/watcher" &
	WATCHER=$!
	track_pid "$WATCHER"
	poll grep -q established "$WORK/watcher" && take_events
}

end_watcher() {
	[ -z "${WATCHER:-}" ] || end_process "$WATCHER"
	WATCHER=
}

# Prints the events since the last call on one line. A new name in "marks"
# ends them.
take_events() {
	mark=marks/$(date +%s%N)
	limit mkfifo "$M1/$mark" && poll grep -q " $mark$" "$EVENTS" || return 1
	grep -v " marks/" "$EVENTS" | sed 's/,CLOSE / /' | paste -s -d ';'
	: >"$EVENTS"
}

# on_node I SCRIPT: runs a shell script in that node's mount.
on_node() {
	in_shell sh "cd \"\$1\" && $2" "$WORK/m$1"
}

# raises SCRIPT EVENTS: expects exactly these events for a script on node 1.
raises() {
	on_node 1 "$1" && is "$2" take_events
}

# before_replay SCRIPT [LOCAL]: runs the script on node 1 and then the command
# LOCAL, while node 2's helper is stopped.
before_replay() {
	freeze "$(inotify_helper)"
	on_node 1 "$1" && limit cat "$M2/.revision" >/dev/null && eval "${2:-}"
	rv=$?
	kill -CONT "$(inotify_helper)"
	return "$rv"
}

# raises_late SCRIPT LOCAL EVENTS: like raises, for before_replay.
raises_late() {
	before_replay "$1" "$2" && is "$3" take_events
}
