#!/bin/sh
#
# Makes the disk of one node hang. No change may be acknowledged, every call
# must return in time or be killable, and .status must still answer. When the
# disk recovers, the node must too.

. "$(dirname "$0")/../lib/lib.sh"

need_fuse
need_bad_disk

BOUND=3000 # The longest allowed call in ms: the request timeout and a second.
TRIES=0 CHECKED=0

# try TEXT SCRIPT: starts the script in the background, so that all timeouts run
# concurrently. Each script has its own directory, because the kernel serialises
# changes within one.
try() {
	TRIES=$((TRIES + 1))
	dir=$MNT/d$TRIES
	echo "none 99999" >"$WORK/try.$TRIES.end"
	# The script times itself, which excludes its startup.
	in_shell bash "begin=\${EPOCHREALTIME/./}
		($2)
		status=\$?
		echo \$status \$(((\${EPOCHREALTIME/./} - begin) / 1000)) >\$2" \
		"$dir" "$WORK/try.$TRIES.end" >"$WORK/try.$TRIES.said" 2>&1 &
	printf '%s' "$1" >"$WORK/try.$TRIES.text"
	eval "try_pid_$TRIES=$!"
}

# failed_in_time NUMBER TEXT: checks that the script returned in time, and that
# a change did not succeed. EROFS promises that the change will never be
# applied, which refused_are_not_applied checks later.
failed_in_time() {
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
	in_shell sh 'for i in $(seq 30); do
		mkdir -p "$1/d$i/sub" && echo v1 >"$1/d$i/key" || exit 1
	done' "$MNT"
}

# Expects that some change got EROFS, and that each of those has left its directory alone.
refused_are_not_applied() {
	refused=$(grep -l "Read-only file system" "$WORK"/try.*.said) || return 1
	for said in $refused; do
		number=$(basename "$said" .said | tr -dc '0-9')
		cat "$WORK/try.$number.text"
		is "key sub" in_shell sh 'cd "$1" && echo *' "$MNT/d$number" &&
			holds "$MNT/d$number/key" v1 || return 1
	done
}

# Waits for the scripts that have started since the last call, and checks each.
check_tries() {
	while [ "$CHECKED" -lt "$TRIES" ]; do
		CHECKED=$((CHECKED + 1))
		eval "wait \$try_pid_$CHECKED"
		text=$(cat "$WORK/try.$CHECKED.text")
		[ "$text" != ": >" ] || continue # A shell ignores errors of close(2).
		check "$text returns in time without a false success" \
			failed_in_time "$CHECKED" "$text"
	done
}

# health_reports WORD: succeeds if a line of .health has that reason.
health_reports() {
	timeout -k 1 2 grep "^$1: " "$MNT/.health"
}

# killed SCRIPT: starts the script and expects SIGKILL to end it within a
# second.
killed() {
	in_shell bash "$1" "$MNT/d30" &
	victim=$!
	poll waits_in_mount || return 1
	for pid in $(waiting_pids); do
		kill -KILL "$pid"
	done
	within 1000 wait_for "$victim"
}

waiting_pids() {
	pgrep -f -- "$MNT/d30" | while read -r pid; do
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

must "the node starts" start_node --request-timeout 2s
must "keys are created" prepare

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
check ".health says that the disk is slow" poll health_reports slow-disk
check ".status.json is valid JSON" python3 -m json.tool "$WORK/status.json"
check_tries
# The node has noticed the hang by now, and refuses changes.
try "a later echo > new" 'echo v2 >"$1/new"'
try "a later echo >>" 'echo v2 >>"$1/key"'
try "a later mkdir" 'mkdir "$1/dir"'
try "a later rm" 'rm "$1/key"'
try "a later mv" 'mv "$1/key" "$1/key2"'
check_tries
check ".status still answers" within 1000 status_of state

rm "$SLOWSYNC"
check "writes resume when the disk recovers" \
	poll in_shell bash 'echo v3 >"$1/d1/key"' "$MNT"
check "the new value is read" holds "$MNT/d1/key" v3
check ".health is ok again" poll holds "$MNT/.health" ok
check "all keys are intact" in_shell bash 'for i in 2 3 4 5 6; do
	for file in "$1/d$i"/*; do
		[ -d "$file" ] || case $(cat "$file") in
		v1 | v2 | v1?v2 | "") ;;
		*) exit 1 ;;
		esac
	done
done' "$MNT"
check "no refused change was applied" refused_are_not_applied
check "the node stops" stop_node

must "the node starts with a long request timeout" \
	start_node --request-timeout 60s
: >"$SLOWSYNC"
check "a waiting echo can be killed" killed 'echo v >"$1/key"'
check "a waiting mkdir can be killed" killed 'mkdir "$1/dir2"'
check "a waiting rm can be killed" killed 'rm "$1/key"'
check "a waiting mv can be killed" killed 'mv "$1/sub" "$1/sub2"'
check ".status answers" within 1000 status_of state
rm "$SLOWSYNC"
check "writes resume" poll in_shell bash 'echo v4 >"$1/d1/key"' "$MNT"
check "the new value is read" holds "$MNT/d1/key" v4
check "the node is killed" kill_node
must "the node starts again" start_node
check "the acknowledged write has survived" holds "$MNT/d1/key" v4

# A clean stop needs the disk. The daemon gives up instead of waiting for ever.
: >"$SLOWSYNC"
kill -TERM "$NODE_PID"
check "SIGTERM still ends it, with status 1" ends_with 1
check "it has logged why" grep -q "stop-abandoned" "$NODE_LOG"
check "the mount is gone" not is_mounted "$MNT"
rm "$SLOWSYNC"
must "the node starts again" start_node
check "the acknowledged write has survived" holds "$MNT/d1/key" v4

finish
