#!/bin/sh
#
# The disk of the log does not answer: nothing is acknowledged, every call
# returns in time or can be killed, .status answers; when the disk is back all
# goes on.

# shellcheck source=tests/integration/lib/lib.sh
. "$(dirname "$0")/../lib/lib.sh"

need_fuse
need_bad_disk

BOUND=3000 # Milliseconds, of a call: the request timeout and a second.
TRIES=0

# try TEXT SCRIPT: begins it, all of them at once, so that one does not wait
# for the other's time to pass. Each has its own file or directory: the kernel
# lets one change of a directory after the other.
try() {
	TRIES=$((TRIES + 1))
	dir=$MNT/d$TRIES
	echo "none 99999" >"$WORK/try.$TRIES.end"
	# It looks at the clock itself: starting it is not what is measured.
	in_shell bash "begin=\${EPOCHREALTIME/./}
		($2)
		status=\$?
		echo \$status \$(((\${EPOCHREALTIME/./} - begin) / 1000)) >\$2" \
		"$dir" "$WORK/try.$TRIES.end" >"$WORK/try.$TRIES.said" 2>&1 &
	printf '%s' "$1" >"$WORK/try.$TRIES.text"
	eval "try_pid_$TRIES=$!"
}

# judged NUMBER: it returned in time, and a change has not said yes. "Read-only
# file system" says that it will never be made: that is looked at in the end.
judged() {
	read -r status took <"$WORK/try.$1.end"
	echo "status $status after $took ms: $(cat "$WORK/try.$1.said")"
	[ "$took" -le "$BOUND" ] || return 1
	case $2 in
	read*) [ "$status" = 0 ] || grep -q "timed out" "$WORK/try.$1.said" ;;
	*)
		[ "$status" != 0 ] && grep -qE "timed out|Read-only file system" \
			"$WORK/try.$1.said"
		;;
	esac
}

prepare() {
	in_shell sh 'for i in $(seq 20); do
		mkdir -p "$1/d$i/sub" && echo v1 >"$1/d$i/key" || exit 1
	done' "$MNT"
}

# kept TEXT TEST...: if that try was refused, the test holds.
kept() {
	number=$(grep -lxF -- "$1" "$WORK"/try.*.text) || return 1
	shift
	! grep -q "Read-only file system" "${number%.text}.said" || limit "$@"
}

none_made() {
	for try in "$WORK"/try.*.text; do
		dir=$MNT/d$(basename "$try" .text | tr -dc '0-9')
		case $(cat "$try") in
		mkdir) kept mkdir [ ! -e "$dir/dir" ] ;;
		rmdir) kept rmdir [ -d "$dir/sub" ] ;;
		rm) kept rm [ -f "$dir/key" ] ;;
		mv) kept mv [ ! -e "$dir/key2" ] ;;
		O_EXCL) kept O_EXCL [ ! -e "$dir/x" ] ;;
		"echo > new") kept "echo > new" [ ! -e "$dir/new" ] ;;
		"echo >>") kept "echo >>" grep -qx v1 "$dir/key" ;;
		esac || {
			echo "made: $(cat "$try")"
			return 1
		}
	done
}

# health_says WORD: it is the first word of one of the reasons.
health_says() {
	timeout -k 1 2 grep "^$1: " "$MNT/.health"
}

# Holds for changes and reads alike: not one process waits in vain.
killed() {
	in_shell bash "$1" "$MNT/d20" &
	victim=$!
	poll waits_in_mount || return 1
	for pid in $(waiting_pids); do
		kill -KILL "$pid"
	done
	within 1000 wait_for "$victim"
}

waiting_pids() {
	pgrep -f -- "$MNT/d20" | while read -r pid; do
		[ "$pid" != "$$" ] && echo "$pid"
	done
}

waits_in_mount() {
	[ -n "$(waiting_pids)" ]
}

wait_for() {
	wait "$1"
	[ $? -gt 128 ]
}

check "the node starts" start_node --request-timeout 2s
check "keys are made" prepare

: >"$SLOWSYNC"
try "echo >" 'echo v2 >"$1/key"'
try "echo > new" 'echo v2 >"$1/new"'
try "echo >>" 'echo v2 >>"$1/key"'
try ": >" ': >"$1/key" && cat "$1/key" && echo timed out && exit 1'
try "mkdir" 'mkdir "$1/dir"'
try "rmdir" 'rmdir "$1/sub"'
try "rm" 'rm "$1/key"'
try "mv" 'mv "$1/key" "$1/key2"'
try "touch" 'touch "$1/key"'
try "chmod" 'chmod 600 "$1/key"'
try "truncate" 'truncate -s 10 "$1/key"'
try "O_EXCL" 'set -C; echo v >"$1/x"'
try "read: cat" 'cat "$1/key"'
try "read: ls" 'ls -l "$1"'
try "read: stat" 'stat "$1/key"'
try "read: df" 'df "$1"'
check ".status answers meanwhile" within 1000 status_of state
check ".status.json answers meanwhile" \
	within 1000 timeout 2 cp "$MNT/.status.json" "$WORK/status.json"
check ".health says that the disk is slow" poll health_says slow-disk
check "it is JSON" python3 -m json.tool "$WORK/status.json"
number=0
while [ "$number" -lt "$TRIES" ]; do
	number=$((number + 1))
	eval "wait \$try_pid_$number"
	text=$(cat "$WORK/try.$number.text")
	[ "$text" != ": >" ] || continue # Nobody tells a shell about close(2).
	check "$text returns in time, and not with a lie" \
		judged "$number" "$text"
done
check ".status still answers" within 1000 status_of state

rm "$SLOWSYNC"
check "it goes on when the disk does" \
	poll in_shell bash 'echo v3 >"$1/d1/key"' "$MNT"
check "what was written is read" holds "$MNT/d1/key" v3
check ".health is ok again" poll holds "$MNT/.health" ok
check "all keys are whole" in_shell bash 'for i in 2 3 4 5 6; do
	for file in "$1/d$i"/*; do
		[ -d "$file" ] || case $(cat "$file") in
		v1 | v2 | v1?v2 | "") ;;
		*) exit 1 ;;
		esac
	done
done' "$MNT"
check "nothing that was refused was made all the same" none_made
check "the node stops" stop_node

check "the node starts with a long time limit" start_node --request-timeout 60s
: >"$SLOWSYNC"
check "a waiting echo can be killed" killed 'echo v >"$1/key"'
check "a waiting mkdir can be killed" killed 'mkdir "$1/dir2"'
check "a waiting rm can be killed" killed 'rm "$1/key"'
check "a waiting mv can be killed" killed 'mv "$1/sub" "$1/sub2"'
check ".status answers" within 1000 status_of state
rm "$SLOWSYNC"
check "it goes on" poll in_shell bash 'echo v4 >"$1/d1/key"' "$MNT"
check "what was written is read" holds "$MNT/d1/key" v4
check "kill -9" kill_node
check "the node starts again" start_node
check "what was acknowledged is there" holds "$MNT/d1/key" v4

# It cannot be made durable, and nothing answers: the daemon does not wait.
: >"$SLOWSYNC"
kill -TERM "$NODE_PID"
check "SIGTERM ends it with status 1 all the same" ends_with 1
check "it has said why" grep -q "stop-abandoned" "$NODE_LOG"
check "the mount is gone" not is_mounted "$MNT"
rm "$SLOWSYNC"
check "the node starts again" start_node
check "what was acknowledged is still there" holds "$MNT/d1/key" v4

finish
