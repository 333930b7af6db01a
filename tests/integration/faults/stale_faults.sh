#!/bin/sh
#
# Tests .stale/ and .snapshot while a program writes, after kill -9 at a random
# moment, on a removed node, and with a corrupt database.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse

M1=$WORK/m1 M2=$WORK/m2
SHORT="--request-timeout 1s --election-timeout 1s --heartbeat-interval 100ms"

# Writes ever higher numbers at node 2, first to `a` and then to `z`, and
# records the last one that was acknowledged.
start_writer() {
	: >"$WORK/acknowledged"
	python3 -c 'import itertools, os, sys
for n in itertools.count(1):
    for name in "az":
        with open(sys.argv[1] + "/" + name, "w") as f:
            f.write(str(n))
    os.write(1, b"%d\n" % n)' "$M2" >"$WORK/acknowledged" 2>/dev/null &
	WRITER=$!
	track_pid "$WRITER"
	poll grep -qx 100 "$WORK/acknowledged"
}

# is_one_moment DIR LEAST: expects a state of the writer's, not before LEAST.
is_one_moment() {
	a=$(limit cat "$1/a") && z=$(limit cat "$1/z") || return 1
	echo "a=$a z=$z least=$2"
	[ "$z" -ge "$2" ] && [ "$a" -ge "$z" ] && [ "$a" -le $((z + 1)) ]
}

backup_is_one_moment() {
	least=$(tail -n 1 "$WORK/acknowledged")
	rm -rf "$WORK/d4"
	limit dd if="$M1/.snapshot" of="$WORK/backup" bs=4k &&
		limit "$HUFFCTL" snapshot restore "$WORK/backup" --data-dir "$WORK/d4" &&
		launch_node 4 && node_becomes 4 leader &&
		is_one_moment "$WORK/m4" "$least" && stop_node_of 4
}

kill_both() {
	kill_node_of 2 && kill_node_of 1 && poll has_ended "$WRITER" &&
		untrack_pid "$WRITER"
}

# Starts node 2 alone and waits for the READY=1 of sd_notify(3).
starts_alone_and_notifies() {
	rm -f "$WORK/notify"
	limit python3 -c 'import socket, sys
with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as s:
    s.bind(sys.argv[1])
    while b"READY=1" not in s.recv(4096):
        pass' "$WORK/notify" &
	supervisor=$!
	poll test -S "$WORK/notify" || return 1
	export NOTIFY_SOCKET="$WORK/notify"
	# shellcheck disable=SC2086 # A list of words.
	launch_node 2 $SHORT
	unset NOTIFY_SOCKET
	wait "$supervisor"
}

restart_both() {
	stop_node_of 2 && launch_node 1 && launch_node 2 &&
		node_serves 1 && node_serves 2
}

must "two nodes start" start_cluster 2
check "a large file lies between the two" in_shell sh \
	'echo 0 >"$1/a" && head -c 8M /dev/urandom >"$1/large"' "$M1"
for round in 1 2 3; do
	check "round $round: a program writes" start_writer
	check "a backup is of one moment" backup_is_one_moment
	check "both nodes are killed" kill_both
	check "node 2 starts alone and reports that" starts_alone_and_notifies
	check ".stale has every acknowledged write" \
		is_one_moment "$M2/.stale" "$(tail -n 1 "$WORK/acknowledged")"
	check "the cluster resumes" restart_both
done

check "node 2 is removed" limit rmdir "$M1/.join/$(address_of 2)"
check "it notices" node_becomes 2 removed
check "it shows no tree" fails_with "No medium" limit ls "$M2/.stale"
check "it gives no backup" fails_with "timed out" limit cat "$M2/.snapshot"
check "all stop" stop_cluster

# The middle of the largest table is part of the large file.
table=$(find "$WORK/d1" -name '*.sst' -printf '%s %p\n' | sort -n |
	sed -n '$s/^[0-9]* //p')
check "a table is corrupted" \
	python3 "$(dirname "$0")/../lib/corrupt_file.py" 1 flip "$table" 45 55
cp -a "$WORK/d1" "$WORK/corrupt"
for file in .stale/large .snapshot; do
	rm -r "$WORK/d1"
	cp -a "$WORK/corrupt" "$WORK/d1"
	launch_node 1
	check "node 1 starts" node_becomes 1 leader
	NODE_PID=$(pid_of 1)
	mark_log
	check "reading $file fails" fails_with "Input/output|not connected|abort" \
		limit dd if="$M1/$file" of=/dev/null bs=64k
	check "the daemon exits with status 4" ends_with 4
	check "its log names the table" \
		is 1 eval 'new_log | grep -c " node-failed .*${table##*/}"'
done

finish
