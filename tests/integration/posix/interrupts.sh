#!/bin/sh
#
# A program that waits for the mount can be ended: by Ctrl-C, by kill, by
# kill -9. None is left in a state (D) that not even that ends.
#
# Usage: interrupts.sh [NODES]: one, whose disk does not answer; or several, of
# which all but one stand still, so that reading waits, too.

# shellcheck source=tests/integration/lib/lib.sh
. "$(dirname "$0")/../lib/lib.sh"
# shellcheck source=tests/integration/lib/cluster_lib.sh
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse
need_bad_disk

NODES=${1:-1}
NODE_OPTIONS="--request-timeout 600s" # In all: calls after a loss have less.
CHANGES="write append create mkdir unlink rename chmod truncate symlink link
	setxattr fsync close"
READS="stat read ls readlink getxattr"

# Ctrl-C reaches the program and not the story; a shell that is not interactive
# starts what is in the background with it ignored, python turns it on again.
CALLS='
import os, signal, sys
signal.signal(signal.SIGINT, signal.SIG_DFL)
call, path = sys.argv[1:]
print("begins", flush=True)
if call in ("write", "fsync", "close"):
    fd = os.open(path + "/key", os.O_WRONLY | os.O_TRUNC)
elif call == "append":
    fd = os.open(path + "/key", os.O_WRONLY | os.O_APPEND)
elif call == "read":
    fd = os.open(path + "/key", os.O_RDONLY)
if call in ("write", "append"):
    os.write(fd, b"new\n")
elif call == "create":
    os.close(os.open(path + "/new", os.O_WRONLY | os.O_CREAT | os.O_EXCL))
elif call == "mkdir":
    os.mkdir(path + "/dir2")
elif call == "unlink":
    os.unlink(path + "/key")
elif call == "rename":
    os.rename(path + "/key", path + "/key2")
elif call == "chmod":
    os.chmod(path + "/key", 0o600)
elif call == "truncate":
    os.truncate(path + "/key", 1)
elif call == "symlink":
    os.symlink("key", path + "/symlink")
elif call == "link":
    os.link(path + "/key", path + "/link")
elif call == "setxattr":
    os.setxattr(path + "/key", "user.a", b"v")
elif call == "fsync":
    os.fsync(fd)
elif call == "close":
    os.close(fd)
elif call == "stat":
    os.stat(path + "/key")
elif call == "read":
    os.read(fd, 10)
elif call == "ls":
    os.listdir(path)
elif call == "readlink":
    os.readlink(path + "/symbolic")
elif call == "getxattr":
    os.getxattr(path + "/key", "user.old")
'

state() {
	sed 's/.*) \(.\).*/\1/' "/proc/$1/stat" 2>/dev/null
}

# It has been waiting in the kernel, not on its way there.
waits() {
	case $(cat "/proc/$1/wchan" 2>/dev/null) in
	*fuse* | request_wait*) return 0 ;;
	esac
	return 1
}

# ends CALL SIGNAL DIRECTORY
ends() {
	: >"$WORK/call"
	python3 -c "$CALLS" "$1" "$MNT/$3" >"$WORK/call" 2>&1 &
	pid=$!
	note_pid "$pid"
	poll grep -q begins "$WORK/call" || return 1
	poll waits "$pid" || {
		echo "it does not wait: state $(state "$pid")," \
			"wchan $(cat "/proc/$pid/wchan")"
		cat "$WORK/call"
		return 1
	}
	kill -"$2" "$pid"
	poll has_ended "$pid" || {
		echo "state $(state "$pid"), wchan $(cat "/proc/$pid/wchan")"
		return 1
	}
	wait "$pid"
	status=$?
	forget_pid "$pid"
	echo "status $status"
	[ "$status" -gt 128 ]
}

# ---- Signals that a program handles --------------------------------------

# A thousand times a second, and each call is of libc itself: nothing is tried
# again.
HANDLER='
import ctypes, os, signal, sys
libc = ctypes.CDLL(None, use_errno=True)
os.chdir(sys.argv[1])
signals = 0
def count(*_):
    global signals
    signals += 1
signal.signal(signal.SIGALRM, count)
signal.setitimer(signal.ITIMER_REAL, 0.001, 0.001)
def call(name, *arguments):
    found = getattr(libc, name)(*arguments)
    if found < 0:
        sys.exit("%s: %s" % (name, os.strerror(ctypes.get_errno())))
    return found
buf = ctypes.create_string_buffer(100)
for i in range(100):
    fd = call("open", b"a", os.O_RDWR | os.O_CREAT | os.O_EXCL, 0o644)
    call("write", fd, b"value", 5)
    call("pread", fd, buf, 100, 0)
    call("ftruncate", fd, 2)
    call("close", fd)
    call("chmod", b"a", 0o600)
    call("link", b"a", b"b")
    call("rename", b"a", b"c")
    call("unlink", b"b")
    call("unlink", b"c")
    call("mkdir", b"d", 0o755)
    call("access", b"d", os.R_OK)
    call("rmdir", b"d")
signal.setitimer(signal.ITIMER_REAL, 0)
print(signals, "signals")
sys.exit(0 if signals > 100 else "too few signals")
'

# One that is told while a call waits, and not ended.
HANDLED='
import os, signal, sys, time
class Told(Exception):
    pass
def tell(*_):
    raise Told
signal.signal(signal.SIGALRM, tell)
for _ in range(50):
    begin = time.monotonic()
    try:
        signal.setitimer(signal.ITIMER_REAL, 0.3)
        os.mkdir(sys.argv[1])
        sys.exit("it was not told")
    except Told:
        took = time.monotonic() - begin
        print("told after", took)
        if took > 1:
            sys.exit(0)
    # A busy machine may not have come to the call yet.
sys.exit("it was told too early")
'

prepare() {
	in_shell sh 'for i in $(seq 60); do
		mkdir "$1/d$i" && echo old >"$1/d$i/key" &&
			ln -s key "$1/d$i/symbolic" || exit 1
	done' "$MNT"
}

begin() {
	if [ "$NODES" = 1 ]; then
		# shellcheck disable=SC2086 # They are options.
		start_node $NODE_OPTIONS
		return
	fi
	start_cluster "$NODES" || return 1
	follower=2
	[ "$(leader_number 1 2)" != 2 ] || follower=1
	MNT=$WORK/m$follower
}

others() {
	for i in $(seq "$NODES"); do
		[ "$i" = "$follower" ] || pid_of "$i"
	done
}

# Nothing that the node needs answers.
hang() {
	if [ "$NODES" = 1 ]; then
		: >"$SLOWSYNC"
	else
		# shellcheck disable=SC2046 # They are numbers.
		freeze $(others)
	fi
}

go_on() {
	if [ "$NODES" = 1 ]; then
		rm "$SLOWSYNC"
	else
		# shellcheck disable=SC2046 # They are numbers.
		kill -CONT $(others)
	fi
}

# A program that has a lock: its end gives it back.
HOLDS='
import fcntl, sys, time
with open(sys.argv[1], "r+") as file:
    fcntl.lockf(file, fcntl.LOCK_EX)
    print("holds", flush=True)
    time.sleep(3600)
'

hold() {
	: >"$WORK/holder"
	python3 -c "$HOLDS" "$1" >"$WORK/holder" 2>&1 &
	holder=$!
	note_pid "$holder"
	poll grep -q holds "$WORK/holder"
}

holder_ends() {
	kill -KILL "$holder"
	poll has_ended "$holder" || {
		echo "state $(state "$holder"), wchan $(cat "/proc/$holder/wchan")"
		return 1
	}
	forget_pid "$holder"
}

nobody_is_stuck() {
	ps -eo state=,pid=,args= >"$WORK/ps"
	not grep "^D.*$MNT" "$WORK/ps"
}

keys_are_whole() {
	in_shell sh 'for file in "$1"/*/key*; do
		case $(cat "$file") in
		old | new | o | "" | old?new) ;;
		*) echo "$file"; exit 1 ;;
		esac
	done' "$MNT"
}

check "a cluster of $NODES" begin
check "keys are made" prepare
check "signals that are handled interrupt nothing" \
	limit python3 -c "$HANDLER" "$MNT/d1"
check "a program locks a key" hold "$MNT/d1/key"
check "all stands still" hang
check "SIGKILL ends who has a lock" holder_ends
[ "$NODES" = 1 ] || CHANGES="$CHANGES $READS"
number=0
for signal in INT TERM KILL; do
	for call in $CHANGES; do
		number=$((number + 1))
		check "SIG$signal ends a waiting $call" ends "$call" "$signal" "d$number"
	done
done
check "a call that is stuck is given up after a signal" \
	limit python3 -c "$HANDLED" "$MNT/d1/told"
check "nobody is stuck" nobody_is_stuck
check ".status answers" limit grep "^state: " "$MNT/.status"
go_on
check "when it answers all goes on" \
	poll in_shell sh 'echo v >"$1"' "$MNT/key"
check "the lock is free" hold "$MNT/d1/key"
check "SIGKILL ends who has it" holder_ends
check "all keys are whole" keys_are_whole

finish
