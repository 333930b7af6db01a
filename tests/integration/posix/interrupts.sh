#!/bin/sh
#
# Checks that SIGINT, SIGTERM and SIGKILL end a program that is blocked in a
# call on the mount, so that no process stays in uninterruptible sleep (state
# D).
#
# Usage: interrupts.sh [NODES]
#
# With one node, its disk hangs. With several, all but one are stopped, so that
# reads block too.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse
need_bad_disk

NODES=${1:-1}
# Long, because calls get only part of it after quorum is lost.
NODE_OPTIONS="--request-timeout 600s"
CHANGES="write append create mkdir unlink rename chmod truncate symlink link
	setxattr fsync close"
READS="stat read ls readlink getxattr"

# Makes one call. A non-interactive shell starts background jobs with SIGINT
# ignored, so the program restores the default action.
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

# waits PID: succeeds if the process is blocked in a FUSE request.
waits() {
	case $(cat "/proc/$1/wchan" 2>/dev/null) in
	*fuse* | request_wait*) return 0 ;;
	esac
	return 1
}

# signal_ends_call CALL SIGNAL DIRECTORY: signals a program that is blocked in
# the call, and expects it to end.
signal_ends_call() {
	: >"$WORK/call"
	python3 -c "$CALLS" "$1" "$MNT/$3" >"$WORK/call" 2>&1 &
	pid=$!
	track_pid "$pid"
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
	untrack_pid "$pid"
	echo "status $status"
	[ "$status" -gt 128 ]
}

# ---- Signals that a program handles --------------------------------------

# Receives a thousand signals a second. It calls libc directly, because Python
# would retry after EINTR.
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

# Handles a signal during a blocked call. The call must return, but not at once.
HANDLED='
import os, signal, sys, time
class Signalled(Exception):
    pass
def on_alarm(*_):
    raise Signalled
signal.signal(signal.SIGALRM, on_alarm)
for _ in range(50):
    begin = time.monotonic()
    try:
        signal.setitimer(signal.ITIMER_REAL, 0.3)
        os.mkdir(sys.argv[1])
        sys.exit("the call was not interrupted")
    except Signalled:
        took = time.monotonic() - begin
        print("interrupted after", took)
        if took > 1:
            sys.exit(0)
    # A busy machine may not have reached the call yet.
sys.exit("the call was interrupted too early")
'

prepare() {
	in_shell sh 'for i in $(seq 60); do
		mkdir "$1/d$i" && echo old >"$1/d$i/key" &&
			ln -s key "$1/d$i/symbolic" || exit 1
	done' "$MNT"
}

begin() {
	if [ "$NODES" = 1 ]; then
		# shellcheck disable=SC2086 # A list of words.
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

# Makes the disk hang, or stops the other nodes.
hang() {
	if [ "$NODES" = 1 ]; then
		: >"$SLOWSYNC"
	else
		# shellcheck disable=SC2046 # A list of words.
		freeze $(others)
	fi
}

resume() {
	if [ "$NODES" = 1 ]; then
		rm "$SLOWSYNC"
	else
		# shellcheck disable=SC2046 # A list of words.
		kill -CONT $(others)
	fi
}

# Holds a lock until it is killed.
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
	track_pid "$holder"
	poll grep -q holds "$WORK/holder"
}

holder_ends() {
	kill -KILL "$holder"
	poll has_ended "$holder" || {
		echo "state $(state "$holder"), wchan $(cat "/proc/$holder/wchan")"
		return 1
	}
	untrack_pid "$holder"
}

no_process_is_stuck() {
	ps -eo state=,pid=,args= >"$WORK/ps"
	not grep "^D.*$MNT" "$WORK/ps"
}

keys_are_intact() {
	in_shell sh 'for file in "$1"/*/key*; do
		case $(cat "$file") in
		old | new | o | "" | old?new) ;;
		*) echo "$file"; exit 1 ;;
		esac
	done' "$MNT"
}

must "a cluster of $NODES starts" begin
must "keys are created" prepare
check "handled signals do not interrupt calls" \
	limit python3 -c "$HANDLER" "$MNT/d1"
check "a program locks a key" hold "$MNT/d1/key"
check "the disk or the other nodes hang" hang
check "SIGKILL ends the lock holder" holder_ends
[ "$NODES" = 1 ] || CHANGES="$CHANGES $READS"
number=0
for signal in INT TERM KILL; do
	for call in $CHANGES; do
		number=$((number + 1))
		check "SIG$signal ends a waiting $call" \
			signal_ends_call "$call" "$signal" "d$number"
	done
done
check "a blocked call returns after a handled signal" \
	limit python3 -c "$HANDLED" "$MNT/d1/signalled"
check "no process is stuck" no_process_is_stuck
check ".status answers" limit grep "^state: " "$MNT/.status"
resume
check "writes resume after the hang" \
	poll in_shell sh 'echo v >"$1"' "$MNT/key"
check "the lock is free" hold "$MNT/d1/key"
check "SIGKILL ends the new lock holder" holder_ends
check "all keys are intact" keys_are_intact

finish
