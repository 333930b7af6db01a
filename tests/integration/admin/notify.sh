#!/bin/sh
#
# Tests sd_notify(3) messages. A supervisor that sets NOTIFY_SOCKET, as systemd
# does, learns when the mount is usable, when the daemon begins to stop, and why
# it failed.

. "$(dirname "$0")/../lib/lib.sh"

need_fuse
[ "$ORDINARY" = false ] || skip_all "needs a daemon"

NOTIFICATIONS=$WORK/notifications

# supervise SOCKET: starts a supervisor that records each line that it receives,
# and whether the directory was mounted at that moment.
supervise() {
	export NOTIFY_SOCKET="$1"
	rm -f "$NOTIFICATIONS"
	python3 -c 'import os, socket, sys
path, output, mount = sys.argv[1:]
with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as s:
    s.bind("\0" + path[1:] if path[0] == "@" else path)
    open(output, "w", encoding="utf-8").close()
    while True:
        lines = s.recv(4096).decode().splitlines()
        with open("/proc/self/mountinfo", encoding="utf-8") as f:
            is_mounted = " " + mount + " " in f.read()
        with open(output, "a", encoding="utf-8") as f:
            for line in lines:
                f.write(line + (" mounted\n" if is_mounted else "\n"))' \
		"$1" "$NOTIFICATIONS" "$MNT" &
	track_pid "$!"
	poll test -e "$NOTIFICATIONS"
}

has_received() {
	poll grep -qxF -- "$1" "$NOTIFICATIONS" || {
		cat "$NOTIFICATIONS"
		return 1
	}
}

must "there is a supervisor" supervise "$WORK/notify"
must "the node starts" start_node
check "READY arrives after the mount" has_received "READY=1 mounted"
check "MAINPID names the daemon" has_received "MAINPID=$NODE_PID mounted"
check "STOPPING has not arrived" not grep -q STOPPING "$NOTIFICATIONS"
check "the node stops" stop_node
check "STOPPING arrives" poll grep -q "^STOPPING=1" "$NOTIFICATIONS"
: >"$NOTIFICATIONS"
mkdir "$WORK/data2"
: >"$WORK/data2/other"
check "a node that cannot start says why" \
	exits_with 2 "not a data directory" limit "$HUFFLERAFT" -f \
	--data-dir "$WORK/data2" --listen "$ADDRESS" --name n2 "$MNT"
check "STATUS carries the reason" \
	poll grep -q "^STATUS=.*data2: not a data directory" "$NOTIFICATIONS"
check "READY does not arrive" not grep -q READY "$NOTIFICATIONS"

check "a supervisor has an abstract socket" supervise "@$WORK/abstract"
must "the node starts again" start_node
check "READY arrives there" has_received "READY=1 mounted"
NOTIFY_SOCKET=$WORK/absent
check "the node starts although the socket is missing" restart_node

finish
