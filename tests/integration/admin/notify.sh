#!/bin/sh
#
# A supervisor that gives NOTIFY_SOCKET is told when the directory can be used,
# when the daemon begins to stop, and why it failed; as systemd is.

# shellcheck source=tests/integration/lib/lib.sh
. "$(dirname "$0")/../lib/lib.sh"

need_fuse
[ "$ORDINARY" = false ] || skip_all "needs a daemon"
ldd "$HUFFLERAFT" | grep -q libsystemd ||
	skip_all "the daemon was built without libsystemd"

TOLD=$WORK/told

# The supervisor: a line for each one it is told, and whether there is a mount.
supervise() {
	python3 -c 'import os, socket, sys
path, told, mount = sys.argv[1:]
with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as s:
    s.bind(path)
    while True:
        lines = s.recv(4096).decode().splitlines()
        with open("/proc/self/mountinfo", encoding="utf-8") as f:
            is_mounted = " " + mount + " " in f.read()
        with open(told, "a", encoding="utf-8") as f:
            for line in lines:
                f.write(line + (" mounted\n" if is_mounted else "\n"))' \
		"$WORK/notify" "$TOLD" "$MNT" &
	SUPERVISOR=$!
	note_pid "$SUPERVISOR"
	poll test -S "$WORK/notify"
}

is_told_that() {
	poll grep -qxF -- "$1" "$TOLD" || {
		cat "$TOLD"
		return 1
	}
}

: >"$TOLD"
check "there is a supervisor" supervise
NOTIFY_SOCKET=$WORK/notify
export NOTIFY_SOCKET
check "the node starts" start_node
check "it is told that the directory can be used" is_told_that "READY=1 mounted"
check "and by which process" is_told_that "MAINPID=$NODE_PID mounted"
check "it is told nothing of an end" not grep -q STOPPING "$TOLD"
check "the node stops" stop_node
check "it is told so" poll grep -q "^STOPPING=1" "$TOLD"
: >"$TOLD"
mkdir "$WORK/data2"
: >"$WORK/data2/other"
check "a node that cannot start says why" \
	exits_with 2 "not a data directory" limit "$HUFFLERAFT" -f \
	--data-dir "$WORK/data2" --listen "$ADDRESS" --name n2 "$MNT"
check "to the supervisor, too" \
	poll grep -q "^STATUS=.*data2: not a data directory" "$TOLD"
check "and does not say that it is ready" not grep -q READY "$TOLD"

finish
