#!/bin/sh
#
# Tests huffctl watch as an ordinary user, who reads a directory through a group.
#
# Usage: huffctl_watch_user.sh [DAEMON_OPTION...]

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/background_lib.sh"

need_fuse
[ "$(id -u)" = 0 ] || skip_all "needs root"
chmod 755 "$WORK"
cp "$HUFFCTL" "$WORK" # The build directory may be closed to other users.
M2=$WORK/m2
OPTIONS="--keep-mount $*"

# watch NAME ARGUMENT...: starts the user's watch.
watch() {
	watcher=$1
	shift
	background "$watcher" setpriv --reuid 65534 --regid 65534 --groups 4200 "$WORK/huffctl" watch "$@"
}

# change SCRIPT: runs a script in the root of node 1. Its `tree DIR VALUE` makes a directory for the user.
change() {
	in_shell sh 'tree() {
			install -d -g 4200 -m 750 "$1" && mkdir -m 700 "$1/closed" && mkdir "$1/a" && echo "$2" >"$1/a/key"
		}
		cd "$1" && eval "$2"' "$WORK/m1" "$1"
}

# sees VALUE SCRIPT: makes a change, after which COMMAND must print the value.
sees() {
	change "$2" && prints app "^$1$"
}

count() {
	grep -c -- "$2" "$WORK/$1.out"
}

has_more() {
	[ "$(count "$1" "$2")" -gt "$3" ]
}

# reports NAME SCRIPT: makes a change, which that watch must report.
reports() {
	before=$(count "$1" changed)
	change "$2" && poll has_more "$1" changed "$before"
}

relay_of() {
	pgrep -P "$(cat "$WORK/$1.job")" -x huffctl
}

# shellcheck disable=SC2086 # A list of words.
must "two nodes start" start_cluster 2 $OPTIONS
must "the directories exist" change 'tree app v0 && mkdir app2 top && mkdir -m 711 private'

check "a directory that the user cannot read is refused" exits_with 77 "cannot watch $M2/private: Permission denied" \
	as_nobody "$WORK/huffctl" watch --wait "$M2/private" -- true
check "a control file is refused" exits_with 5 "control file" as_nobody "$WORK/huffctl" watch "$M2/.status"

watch app "$M2/app" -- sh -c 'value=$(cat "$0") && echo "$value" &&
	while [ "$value" = v2 ] && [ -e "$1" ]; do sleep 0.02; done' "$M2/app/a/key" "$WORK/hold"
watch calm --json "$M2/app2" -- echo run
check "COMMAND runs at the start" eval 'prints app ^v0 && prints calm ^run'
check "COMMAND runs after a write two levels down" sees v1 'echo v1 >app/a/key'
check "a change in a closed directory is reported" reports app 'touch app/closed/hidden'
check "a line names only PATH" is "changed app" eval 'grep "^[0-9]" "$WORK/app.out" | cut -d " " -f 2- | sort -u'
: >"$WORK/hold"
must "COMMAND is held" sees v2 'echo v2 >app/a/key'
must "a key changes meanwhile" change 'echo v3 >app/a/key'
rm "$WORK/hold"
check "COMMAND runs again after a write during its run" prints app '^v3$'
check "COMMAND runs after a swap of PATH" sees v4 'tree next v4 && mv app former && mv next app'
check "COMMAND runs after a write in the new PATH" sees v5 'echo v5 >app/a/key'
check "a lost permission is reported" eval 'change "chmod 700 app" && prints app "offline denied"'
check "COMMAND runs when the permission is back" sees v6 'echo v6 >app/a/key && chmod 750 app'
must "the node is reloaded" ctl_on 2 reload
check "COMMAND runs after a write that follows a reload" sees v7 'echo v7 >app/a/key'
must "the child that waits is killed" kill -KILL "$(relay_of app)"
check "COMMAND runs after a write that follows the child's death" sees v8 'echo v8 >app/a/key'

watch odd "$M2/top/a/b" -- echo run
must "a watch of a missing path starts" prints odd ^run
while IFS='|' read -r what script; do
	check "a watch reports $what" reports odd "$script"
done <<'END'
the creation of PATH and its parent|mkdir top/a && echo 1 >top/a/b
the replacement of a file|echo 2 >top/new && mv top/new top/a/b
the removal of PATH|rm top/a/b
the creation of a symbolic link|ln -s 1 top/a/b
the replacement of a symbolic link|ln -s 2 top/new && mv -T top/new top/a/b
a symbolic link's new owner|chown -h 1 top/a/b
a rename of PATH's parent|mv top/a top/moved
END

check "changes elsewhere and a reload do not run COMMAND" is run cat "$WORK/calm.out"
must "the quiet directory changes" reports calm 'mkdir app2/new'
check "--json gives the revision and PATH" \
	prints calm "^\{\"revision\":$(limit cat "$M2/.revision"),\"op\":\"changed\",\"path\":\"app2\"\}$"
watch from --from "$(limit cat "$M2/.revision")" "$M2/app2"
check "--from finds an earlier change" prints from "changed app2"

must "a watched path exists" reports odd 'mv top/moved top/a'
must "a watcher is paused without its child" \
	eval 'freeze "$(cat "$WORK/odd.job")" && kill -KILL "$(relay_of odd)" && change "rm top/a/b"'
before=$(count odd changed)
send odd CONT
check "a watch that resumes reports that PATH has gone meanwhile" poll has_more odd changed "$before"

check "the watched node stops" stop_node_of 2
check "the stop is reported" prints calm '"offline","reason":"no-daemon"'
chmod 0 "$M2" # As the unit does.
watch early --wait "$M2/app" -- echo run
check "--wait waits at a closed mount point" prints early waiting
must "the node starts" eval 'launch_node 2 $OPTIONS && node_serves 2'
check "a watch that has waited starts" prints early ^run
check "COMMAND runs after a write that follows a restart" sees v9 'echo v9 >app/a/key'
must "the quorum is lost" stop_node_of 1
check "a lost quorum is reported" prints app "offline no-quorum"
must "the quorum returns" eval 'launch_node 1 $OPTIONS && node_serves 1'
check "COMMAND runs after a write that follows a lost quorum" sees v10 'echo v10 >app/a/key'

check "a signal ends a watch" ends_on calm TERM 143
relay=$(relay_of app)
must "the child waits" poll grep -q request_wait "/proc/$relay/wchan"
daemon=$(cat "$WORK/d2/LOCK")
must "the daemon freezes" freeze "$daemon"
check "a signal ends a watch whose daemon is frozen" ends_on app TERM 143
kill -CONT "$daemon"
check "the child does not outlive huffctl" poll has_ended "$relay"
check "the nodes stop" eval 'stop_node_of 2 && stop_node_of 1'

finish
