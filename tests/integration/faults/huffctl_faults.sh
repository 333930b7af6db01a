#!/bin/sh
#
# Tests what huffctl reports if a disk hangs or a daemon is stopped, and that it
# does not blame the daemon for its own pause.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/bad_disks_lib.sh"

need_fuse
need_bad_disk

# Stops the daemon and huffctl for longer than huffctl's limit, as a suspended
# machine would, and lets huffctl continue first.
survives_a_pause() {
	freeze "$(pid_of 1)" || return 1
	"$HUFFCTL" --mount "$WORK/m1" status &
	paused=$!
	poll grep -q . "/proc/$paused/task/$paused/children" &&
		sleep 0.5 && freeze "$paused" && sleep 11
	kill -CONT "$paused"
	sleep 0.5
	kill -CONT "$(pid_of 1)"
	wait "$paused"
}

# start_ctl NAME ARGUMENT...: runs huffctl on node 1 in the background. Its
# output and then its exit status go through a pipe into the file NAME.
start_ctl() {
	file=$WORK/$1
	shift
	{
		ctl_on 1 "$@"
		echo "exit status $?"
	} 2>&1 | cat >"$file" &
}

# ctl_ended NAME STATUS TEXT
ctl_ended() {
	poll grep -q "^exit status" "$WORK/$1" && cat "$WORK/$1" &&
		grep -qx "exit status $2" "$WORK/$1" && grep -qF "$3" "$WORK/$1"
}

is_inviting() {
	ss -Htn state established "dport = :${ADDRESS#*:}" | grep -q .
}

row_is() {
	ctl_on 1 member list | grep -E "^$1 .* $2\$"
}

must "three nodes start" start_cluster 3
echo LOG >"$WORK/slow3"
check "the others go on writing while one disk hangs" in_shell sh \
	'for i in $(seq 200); do echo "$i" >"$1/f" || exit; done' "$WORK/m1"
check "the table shows that member" poll row_is n3 behind
check "doctor warns of it" exits_with 1 "n3 is behind" ctl_on 1 doctor
rm "$WORK/slow3"
check "it catches up" poll row_is n3 ok

launch_node 4
check "an empty node starts" node_becomes 4 unjoined
# Node 1 has read the request to add node 4, so no signal ends that mkdir.
"$HUFFCTL" --mount "$WORK/m1" status --watch >"$WORK/watch" 2>&1 &
WATCHER=$!
track_pid "$WATCHER"
check "--watch prints the status" poll grep -q "^Leader:  n1" "$WORK/watch"
check "node 4 is stopped" freeze "$(pid_of 4)"
start_ctl add member add "$ADDRESS"
check "node 1 waits for it" poll is_inviting
check "node 1 is stopped too" freeze "$(pid_of 1)"
start_ctl status status
start_ctl get get f
start_ctl locks locks
check "status gives up" ctl_ended status 75 "does not answer"
check "get gives up on a daemon that does not answer" ctl_ended get 75 "does not answer"
check "locks gives up on a daemon that does not answer" ctl_ended locks 75 "does not answer"
check "the change has an unknown outcome" ctl_ended add 76 "outcome unknown"
check "--watch reports it" poll grep -q "does not answer" "$WORK/watch"
check "node 4 is killed" kill_node_of 4
kill -CONT "$(pid_of 1)"
check "--watch continues" poll in_shell sh \
	'sed "1,/does not answer/d" "$1" | grep -q ^Leader:' "$WORK/watch"
kill "$WATCHER"
wait "$WATCHER" 2>/dev/null
untrack_pid "$WATCHER"

check "a pause of the machine is no timeout" survives_a_pause
check "all stop" stop_cluster

finish
