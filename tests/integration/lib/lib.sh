# shellcheck shell=sh
# Library of the stories in this directory: checks that print TAP, a node, a
# directory of its own, and the certainty that nothing of it stays behind.
#
# Environment:
#   HUFFLERAFT  the daemon; TOOLS  the folder of the programs of tests/tools
#   CI=true     what cannot be tried is a failure, not skipped
#   PATIENCE    a factor for the time limits of calls and waits
#   SANITIZER   "address" or "thread" if the daemon was built so
#   ORDINARY=true  no daemon: the mount point is an ordinary directory, to see
#               what an ordinary file system does in its place
#
# A call on the mount may hang when the daemon is wrong. So whatever touches
# the mount runs under limit(), and a watchdog kills the node and unmounts when
# the whole story takes too long: then every call returns.

set -u
export LC_ALL=C.UTF-8 HUFFLERAFT_CONFIG=/dev/null
unset POSIXLY_CORRECT

: "${HUFFLERAFT:=}" "${TOOLS:?run the stories with meson test}"
: "${CI:=false}" "${SANITIZER:=}" "${ORDINARY:=false}"

STORY=$(basename "$0" .sh)
STORY_LIMIT=${STORY_LIMIT:-290} # Seconds; before meson's own limit.
# Daemons of sanitizers are slow.
PATIENCE=${PATIENCE:-1}
[ -z "$SANITIZER" ] || PATIENCE=3
# Seconds. They are there for what hangs, and far above the worst pause of a busy
# machine: a story must not fail because somebody else was at work.
CALL_LIMIT=$((60 * PATIENCE)) # That a call on the mount may take.
WAIT_LIMIT=$((60 * PATIENCE)) # That is waited for anything: see poll().

COUNT=0
FAILED=0
WORK=$(mktemp -d "${TMPDIR:-/tmp}/huffleraft-$STORY-XXXXXX")
MNT=$WORK/mnt
DATA=$WORK/data
OUTPUT=$WORK/output
NODE_LOG=$WORK/node.log
NODE_PID=
NODE_STATUS=
NODE_PRELOAD=
NODE_PREFIX= # Words in front of its command.
mkdir "$MNT" "$WORK/pids" "$WORK/mounts"
: >"$NODE_LOG"

# ---- Ending -----------------------------------------------------------

# Processes and mounts that the story made are noted as files, because the
# watchdog is another process and must know of them too.
note_pid() {
	: >"$WORK/pids/$1"
}

forget_pid() {
	rm -f "$WORK/pids/$1"
}

# note_mount DIR: with a number in front, the last is unmounted first.
note_mount() {
	printf '%s' "$1" >"$WORK/mounts/$(date +%s%N)"
}

is_mounted() {
	grep -qF " $1 " /proc/self/mountinfo
}

kill_all() {
	for file in "$WORK"/pids/*; do
		[ -e "$file" ] || continue
		# timeout(1) leads a group, in which is what it started.
		kill -KILL "-${file##*/}" 2>/dev/null ||
			kill -KILL "${file##*/}" 2>/dev/null
		rm -f "$file"
	done
}

# unmount DIR: whatever still uses it. fusermount3(1) is for those who are not
# root and for mounts of FUSE, umount(8) for the others.
unmount() {
	fusermount3 -u -z -q "$1" 2>/dev/null || umount -l "$1" 2>/dev/null
}

unmount_all() {
	find "$WORK/mounts" -type f | sort -r | while read -r file; do
		dir=$(cat "$file")
		while is_mounted "$dir" && unmount "$dir"; do
			:
		done
	done
}

# Whether a child is no more, or a zombie that waits for us.
has_ended() {
	{ read -r line <"/proc/$1/stat"; } 2>/dev/null || return 0
	case ${line##*) } in
	[ZX]*) return 0 ;;
	esac
	return 1
}

# freeze PID...: until none of its threads runs any more, which may take a moment
# on a busy machine. kill -CONT lets it go on.
freeze() {
	kill -STOP "$@" || return 1
	for frozen in "$@"; do
		poll stands_still "$frozen" || return 1
	done
}
stands_still() {
	! grep -h "^State:" /proc/"$1"/task/*/status | grep -qv "T (stopped)"
}

# A node whose process is gone cannot hold anybody any more.
clean_up() {
	status=$?
	trap - EXIT
	trap '' INT TERM HUP # Once is enough.
	# It ends what it waits with, if it is left the time. What it is told before
	# it listens is lost.
	[ -z "${WATCHDOG:-}" ] || until has_ended "$WATCHDOG"; do
		kill "$WATCHDOG" 2>/dev/null
		sleep 0.01
	done
	kill_all
	# A loop in the background that nobody noted would be waited for for ever.
	jobs -p >"$WORK/jobs"
	while read -r pid; do
		kill -KILL "$pid" 2>/dev/null
	done <"$WORK/jobs"
	! is_mounted "$MNT" || unmount "$MNT"
	unmount_all
	wait
	rm -rf --one-file-system "$WORK"
	exit "$status"
}

start_watchdog() {
	(
		trap '[ -z "${!:-}" ] || kill "$!" 2>/dev/null; exit 0' TERM
		sleep "$STORY_LIMIT" &
		wait "$!"
		echo "Bail out! $STORY took more than $STORY_LIMIT s"
		tail -n 5 "$NODE_LOG" | sed 's/^/# /'
		kill_all
		! is_mounted "$MNT" || unmount "$MNT"
		kill -TERM "$$"
	) &
	WATCHDOG=$!
}

trap clean_up EXIT
trap 'exit 1' INT TERM HUP
start_watchdog

# ---- Checks -----------------------------------------------------------

# check TEXT COMMAND...: a test. Functions run in this shell: what they set
# stays set.
check() {
	COUNT=$((COUNT + 1))
	description=$1
	shift
	if "$@" >"$OUTPUT" 2>&1; then
		printf 'ok %s - %s\n' "$COUNT" "$description"
	else
		FAILED=$((FAILED + 1))
		printf 'not ok %s - %s\n' "$COUNT" "$description"
		sed 's/^/# /' "$OUTPUT" | head -n 40
		[ ! -s "$NODE_LOG" ] || tail -n 3 "$NODE_LOG" | sed 's/^/# log: /'
	fi
}

# A test that could not be tried. In CI that is a failure.
skip() {
	COUNT=$((COUNT + 1))
	if [ "$CI" = true ]; then
		FAILED=$((FAILED + 1))
		echo "not ok $COUNT - $1: could not be tried: $2"
	else
		echo "ok $COUNT - $1 # SKIP $2"
	fi
	echo "$STORY: SKIPPED: $1: $2" >&2
}

skip_all() {
	if [ "$CI" = true ]; then
		echo "Bail out! $1"
		exit 1
	fi
	echo "$STORY: SKIPPED: $1" >&2
	echo "1..0 # SKIP $1"
	exit 0
}

finish() {
	[ -z "$NODE_PID" ] || check "the node stops at the end" stop_node
	if [ -n "$SANITIZER" ] && [ -n "$HUFFLERAFT" ]; then
		check "no sanitizer complains" sanitizers_are_silent
	fi
	if [ "$COUNT" = 0 ]; then
		echo "Bail out! nothing was checked"
		exit 1
	fi
	echo "1..$COUNT"
	[ "$FAILED" = 0 ] || exit 1
	exit 0
}

sanitizers_are_silent() {
	! grep -E -A 30 'Sanitizer|runtime error:' "$WORK"/*.log
}

# limit COMMAND...: as a program, and not longer than CALL_LIMIT seconds.
limit() {
	timeout -k 1 "$CALL_LIMIT" "$@"
}

# in_shell SHELL SCRIPT [ARGUMENT...]: the same for a line of shell.
in_shell() {
	shell=$1
	script=$2
	shift 2
	limit "$shell" -c "$script" "$shell" "$@"
}

# fails_with PATTERN COMMAND...: it fails, and says so in such words.
fails_with() {
	text=$1
	shift
	is_told "$text" || return 1
	if "$@" >"$WORK/said" 2>&1; then
		echo "this succeeded: $*"
		return 1
	fi
	cat "$WORK/said"
	grep -qE -- "$text" "$WORK/said"
}

# An empty pattern is found in everything.
is_told() {
	[ -n "$1" ] || {
		echo "what is expected to be said?"
		return 1
	}
}

# exits_with STATUS TEXT COMMAND...
exits_with() {
	expected=$1
	text=$2
	shift 2
	is_told "$text" || return 1
	"$@" >"$WORK/said" 2>&1
	status=$?
	cat "$WORK/said"
	echo "exit status: $status, expected $expected"
	[ "$status" = "$expected" ] && grep -qF -- "$text" "$WORK/said"
}

not() {
	! "$@"
}

# poll COMMAND...: until it succeeds, or has not for WAIT_LIMIT seconds.
poll() {
	deadline=$(($(now_ms) + WAIT_LIMIT * 1000))
	until "$@"; do
		if [ "$(now_ms)" -gt "$deadline" ]; then
			echo "still not: $*"
			return 1
		fi
		sleep "$POLL_PERIOD"
	done
}
POLL_PERIOD=0.02

now_ms() {
	echo $(($(date +%s%N) / 1000000))
}

# within MILLISECONDS COMMAND...: succeeds, and in time.
within() {
	bound=$1
	shift
	begin=$(now_ms)
	"$@"
	rv=$?
	took=$(($(now_ms) - begin))
	echo "took $took ms, allowed $bound"
	[ "$rv" = 0 ] && [ "$took" -le "$bound" ]
}

# is EXPECTED COMMAND...: prints exactly this (but for newlines at the end).
is() {
	expected=$1
	shift
	found=$("$@") || return 1
	echo "found '$found', expected '$expected'"
	[ "$found" = "$expected" ]
}

# holds FILE VALUE: what `echo VALUE` leaves.
holds() {
	is "$2" limit cat "$1"
}

# ---- The node ---------------------------------------------------------

need_fuse() {
	[ "$ORDINARY" = false ] || return
	[ -n "$HUFFLERAFT" ] || skip_all "HUFFLERAFT names no daemon"
	[ -w /dev/fuse ] || skip_all "/dev/fuse cannot be opened"
}

# free_port N: the first of N ports in a row that nobody has. Not of those
# that the kernel gives to connections: it might do so while a node is down.
free_port() {
	python3 -c 'import random, socket, sys
def free(port):
    with socket.socket() as s:
        s.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            s.bind(("127.0.0.1", port))
        except OSError:
            return False
    return True
n = int(sys.argv[1])
while True:
    first = random.randrange(10000, 32000)
    if all(free(first + i) for i in range(n)):
        print(first)
        break' "$1"
}

# launch [OPTION...]: the daemon, without waiting for it. A node of its own
# directory keeps its address.
launch() {
	[ -n "${ADDRESS:-}" ] || ADDRESS=127.0.0.1:$(free_port 1)
	is_noted "$MNT" || note_mount "$MNT"
	# shellcheck disable=SC2086 # NODE_PREFIX are words.
	env ${NODE_PRELOAD:+"LD_PRELOAD=$NODE_PRELOAD"} $NODE_PREFIX \
		"$HUFFLERAFT" -f --data-dir "$DATA" --listen "$ADDRESS" \
		--name n1 "$@" "$MNT" >>"$NODE_LOG" 2>&1 &
	NODE_PID=$!
	NODE_STATUS=
	note_pid "$NODE_PID"
}

is_noted() {
	grep -rqxF -- "$1" "$WORK/mounts"
}

# start_node [OPTION...]: until it serves.
start_node() {
	[ "$ORDINARY" = false ] || return 0
	launch --bootstrap "$@"
	wait_for_state leader
}

wait_for_state() {
	poll has_state_or_ended "$1" || {
		limit cat "$MNT/.status"
		return 1
	}
	if has_ended "$NODE_PID"; then
		collect_node
		echo "the node ended with status $NODE_STATUS"
		tail -n 20 "$NODE_LOG"
		return 1
	fi
}

has_state_or_ended() {
	has_state "$1" || has_ended "$NODE_PID"
}

status_of() {
	limit sed -n "s/^$1: //p" "$MNT/.status"
}

# one_entry PREPARE COMMAND...: the command, after PREPARE, is one entry of the log.
# Now and then the node reserves numbers for new files, which is an entry, too:
# then both are done again.
one_entry() {
	prepare=$1
	shift
	for _ in 1 2 3 4 5; do
		"$prepare" || return 1
		before=$(status_of applied)
		"$@" || return 1
		now=$(status_of applied)
		echo "$((now - before)) entries"
		[ "$now" != "$((before + 1))" ] || return 0
	done
	return 1
}

has_state() {
	limit grep -qx "state: $1" "$MNT/.status" 2>/dev/null
}

collect_node() {
	wait "$NODE_PID" 2>/dev/null
	NODE_STATUS=$?
	forget_pid "$NODE_PID"
	NODE_PID=
}

# ends_with STATUS: the node, by itself or because it was asked to.
ends_with() {
	poll has_ended "$NODE_PID" || return 1
	collect_node
	echo "exit status $NODE_STATUS, expected $1"
	[ "$NODE_STATUS" = "$1" ]
}

stop_node() {
	[ "$ORDINARY" = false ] || return 0
	kill -TERM "$NODE_PID" && ends_with 0
}

# Nothing is lost by this. The mount stays, dead.
kill_node() {
	[ "$ORDINARY" = false ] || return 0
	kill -KILL "$NODE_PID" && ends_with 137
}

restart_node() {
	[ "$ORDINARY" = false ] || return 0
	stop_node && start_node "$@"
}

# refuses STATUS TEXT [OPTION...]: a node that does not start at all.
refuses() {
	expected=$1
	text=$2
	shift 2
	is_told "$text" || return 1
	mark_log
	launch "$@"
	ends_with "$expected"
	ended=$?
	new_log
	[ "$ended" = 0 ] && new_log | grep -qF -- "$text"
}

# mark_log: new_log prints what the node's log has from here on. A log is never
# emptied: at the end it is searched for what sanitizers say.
mark_log() {
	LOG_MARK=$(wc -c <"$NODE_LOG")
}

new_log() {
	tail -c "+$((LOG_MARK + 1))" "$NODE_LOG"
}

# memory_kib PID: the most that it ever had, not only now.
memory_kib() {
	sed -n 's/^VmHWM:[^0-9]*\([0-9]*\).*/\1/p' "/proc/$1/status"
}

# ---- Disks ------------------------------------------------------------

# make_disk MEBIBYTES DIR [OPTIONS [BLOCK]]: an ext4 of that size, with blocks of
# so many bytes, mounted there with these options. False if this user may not.
make_disk() {
	truncate -s "$1M" "$2.image" &&
		mkfs.ext4 -q -F -m 0 ${4:+-b "$4"} "$2.image" &&
		mkdir -p "$2" &&
		mount -o "loop${3:+,$3}" "$2.image" "$2" &&
		note_mount "$2"
}

# need_own_disk MEBIBYTES: the data is on a disk that can be filled, DISK.
need_own_disk() {
	DISK=$WORK/disk
	make_disk "$1" "$DISK" >"$OUTPUT" 2>&1 ||
		skip_all "no loop device can be mounted here"
	DATA=$DISK/data
}

# The node's disk does what the file SLOWSYNC says: see tests/lib/preload/slowsync.c.
need_bad_disk() {
	[ -z "$SANITIZER" ] ||
		skip_all "the runtime of a sanitizer must come first"
	SLOWSYNC=$WORK/slowsync
	NODE_PRELOAD=$TOOLS/slowsync.so
	export SLOWSYNC
}

# take_rest MEBIBYTES: somebody else's file leaves so many on the node's disk, also
# of what the node gives back. To be tried until it holds: the node looks only
# when it is written to.
take_rest() {
	given=$(find "$DATA/ballast" -empty)
	free=$(df --output=avail -m "$DISK" | tail -n 1)
	if [ "$free" -gt "$1" ]; then
		taken=$(stat -c %s "$DISK/else" 2>/dev/null || echo 0)
		fallocate -l $((taken + (free - $1) * 1048576)) "$DISK/else"
	fi
	[ "$free" -le "$1" ] && [ -n "$given" ]
}

# kibibytes DIR: on disk.
kibibytes() {
	du -sk "$1" | cut -f 1
}
