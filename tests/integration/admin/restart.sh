#!/bin/sh
#
# Tests starting and stopping one node: data survives, a second or an invalid
# start is refused with an explanation, and the exit statuses are right.

. "$(dirname "$0")/../lib/lib.sh"

need_fuse

write() {
	in_shell sh 'echo "$2" >"$1"' "$1" "$2"
}

# daemon [OPTION...]: starts the daemon as the manual does, without -f.
daemon() {
	limit "$HUFFLERAFT" --data-dir "$DATA" --listen "$ADDRESS" --name n1 \
		"$@"
}

daemon_pid() {
	pgrep -f -- "--data-dir $DATA --listen"
}

# Starts a node in the background, where it is not a child of this shell.
daemonised() {
	# Log to a file: the daemon would otherwise keep the test's pipe open.
	daemon --bootstrap --log-file "$NODE_LOG" "$MNT" || return 1
	pid=$(daemon_pid) || return 1
	track_pid "$pid"
	write "$MNT/key" daemon && holds "$MNT/key" daemon
}

gone() {
	not daemon_pid
}

ends_unmounted() {
	limit fusermount3 -u "$MNT" && poll gone && not is_mounted "$MNT"
}

must "the node starts" start_node
check "a key is written" write "$MNT/key" v1
must "a directory is created" limit mkdir -p "$MNT/dir/sub"
check "a large value is written" \
	in_shell sh 'head -c 3000000 /dev/zero >"$1"' "$MNT/big"
check "SIGTERM ends it with status 0" stop_node
check "the mount is gone" not is_mounted "$MNT"
must "the node starts again" start_node
check "the key is there" holds "$MNT/key" v1
check "the directory is there" limit test -d "$MNT/dir/sub"
check "the large value is there" is 3000000 limit stat -c %s "$MNT/big"

check "another key is written" write "$MNT/key2" v2
check "the node is killed" kill_node
check "the mount is dead" \
	fails_with "Transport endpoint is not connected" limit ls "$MNT"
must "the node replaces the dead mount" start_node
check "the other key is there" holds "$MNT/key2" v2
# dead_mount.sh covers older kernels, where the dead mount may stay below.
if printf '6.5\n%s\n' "$(uname -r)" | sort -C -V; then
	check "there is one mount, not two" \
		is 1 grep -cF " $MNT " /proc/self/mountinfo
else
	check "at most the dead mount stays below the new one" \
		test "$(grep -cF " $MNT " /proc/self/mountinfo)" -le 2
fi

mkdir "$WORK/mnt2"
check "a second start on the data directory is refused" \
	exits_with 6 "$DATA" daemon --bootstrap "$WORK/mnt2"
check "it leaves no mount" not is_mounted "$WORK/mnt2"
check "a second start on the mount point is refused" exits_with 6 "$MNT" \
	limit "$HUFFLERAFT" --bootstrap --data-dir "$WORK/data2" \
	--listen "127.0.0.1:$(free_port 1)" --name n2 "$MNT"
check "a second start on the port is refused" \
	exits_with 6 "cannot listen on $ADDRESS: Address already in use" \
	limit "$HUFFLERAFT" --bootstrap --data-dir "$WORK/data3" \
	--listen "$ADDRESS" --name n3 "$WORK/mnt2"
check "a second start with the same command line is refused" \
	exits_with 6 "$DATA: in use by process" daemon --bootstrap "$MNT"
freeze "$NODE_PID"
check "a start on the mount of a frozen daemon is refused" \
	exits_with 6 "does not answer" \
	limit "$HUFFLERAFT" --bootstrap --data-dir "$WORK/data4" \
	--listen "127.0.0.1:$(free_port 1)" --name n4 "$MNT"
kill -CONT "$NODE_PID"
check "the first node still works" holds "$MNT/key2" v2

check "an unknown option" exits_with 2 "--nonsense" daemon --nonsense "$MNT"
check "no mount point" exits_with 2 "MOUNTPOINT" daemon
check "a mount point that is not there" \
	exits_with 2 "$WORK/nowhere" limit "$HUFFLERAFT" --bootstrap \
	--data-dir "$WORK/data3" "$WORK/nowhere"
check "an invalid value" \
	exits_with 2 "request-timeout" daemon --request-timeout 5 "$MNT"
check "a bad combination" exits_with 2 "heartbeat" daemon \
	--election-timeout 100ms --heartbeat-interval 100ms "$MNT"
check "an unknown variable" exits_with 2 "HUFFLERAFT_NONSENSE" \
	env HUFFLERAFT_NONSENSE=1 "$HUFFLERAFT" --data-dir "$DATA" "$MNT"
printf 'nonsense = 1\n' >"$WORK/conf"
check "an unknown key of the file" exits_with 2 "$WORK/conf" \
	daemon --config "$WORK/conf" "$WORK/mnt2"
check "--version" exits_with 0 "huffleraft " daemon --version
check "--help" exits_with 0 "--data-dir" daemon --help

exec 8<"$MNT/key"
check "SIGTERM with an open file ends it, too" stop_node
exec 8<&-
check "the mount is gone again" not is_mounted "$MNT"

must "the node starts again" start_node
check "it can be unmounted" limit fusermount3 -u "$MNT"
check "the daemon exits with status 0" ends_with 0

check "in the background: ready when it returns" daemonised
check "in the background: fusermount3 -u ends it" ends_unmounted
untrack_pid "$pid"

ADDRESS=127.0.0.1:$(free_port 1)
must "the node starts at another address" start_node
check "it has its data" holds "$MNT/key" daemon
check "the address is the new one" is "$ADDRESS" status_of address
check "it stops" stop_node

# The daemon must not touch a directory with unrelated files.
mkdir "$WORK/foreign"
echo precious >"$WORK/foreign/thesis"
DATA=$WORK/foreign
check "a directory with unrelated files is refused" \
	refuses 2 "$WORK/foreign" --bootstrap
check "it is unchanged" is thesis ls "$WORK/foreign"

# A node that belongs to no cluster.
DATA=$WORK/unjoined
launch
check "without --bootstrap a node is unjoined" wait_for_state unjoined
check "its writes are refused" \
	fails_with "$(unjoined_error)" write "$MNT/key" v
check "it stops" stop_node
must "with --bootstrap it is a leader" start_node
check "its writes succeed" write "$MNT/key" v
check "it stops" stop_node
launch
check "a node with data leads without --bootstrap" wait_for_state leader
check "the key is there" holds "$MNT/key" v

finish
