#!/bin/sh
#
# Tests the replay of the log after a crash: at a learner whose only voter is
# down, on a nearly full disk, and with a database that is corrupt or belongs
# to another log. Also tests reads that span the install of a snapshot.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse
create_disk 400 "$WORK/d2" >"$OUTPUT" 2>&1 ||
	skip_all "no loop device can be mounted here"
rmdir "$WORK/d2/lost+found"

M1=$WORK/m1 M2=$WORK/m2 M4=$WORK/m4
# A large ballast would give its space back.
NODE_OPTIONS="$NODE_OPTIONS --disk-reserve 1M"

put() {
	in_shell sh 'echo "$2" >"$1"' "$1" "$2"
}

start_alone() {
	launch_node 2 --request-timeout 300ms --election-timeout 300ms \
		--heartbeat-interval 50ms
	poll_while_running 2 limit test -e "$M2/.status"
}

restart() {
	stop_node_of "$1" && launch_node "$1" && node_serves "$1"
}

write_mebibytes() {
	limit dd if=/dev/urandom of="$M1/filler" bs=1M count="$1"
}

has_installed() {
	grep -q 'checkpoint-installed.*result="done"' "$WORK/n2.log"
}

# The middle of the largest table of node 4 is part of the large file.
corrupt_table() {
	table=$(find "$WORK/d4" -name '*.sst' -printf '%s %p\n' | sort -n |
		sed -n '$s/^[0-9]* //p')
	python3 "$(dirname "$0")/../lib/corrupt_file.py" 1 flip "$table" 45 55
}

# Changes every block of the large file in part, so that a replay reads them.
patch_large() {
	limit python3 -c 'import os, sys
fd = os.open(sys.argv[1], os.O_WRONLY)
for offset in range(0, os.fstat(fd).st_size, 16384):
    os.pwrite(fd, b"x", offset)' "$1/large"
}

# ---- A learner ------------------------------------------------------------

head -c 1M /dev/urandom >"$WORK/large"
must "a voter starts" start_cluster 1
launch_node 2 --learner --join "$(address_of 1)"
check "a learner joins" node_serves 2
check "it writes a value" put "$M2/key" flushed
check "it restarts" restart 2
check "it writes another" put "$M2/key" logged
check "it is killed" kill_node_of 2
check "the voter stops" stop_node_of 1
[ "$FAILED" = 0 ] || finish

fallocate -l $(($(df --output=avail -B1M "$WORK/d2" | tail -n 1) - 30))M \
	"$WORK/d2/else"
check "it starts alone on a nearly full disk" start_alone
check "it does not replay" poll grep "replay-incomplete.*No space" "$NODE_LOG"
check ".stale has the flushed value" holds "$M2/.stale/key" flushed
check "it stops" stop_node_of 2
rm "$WORK/d2/else"
check "it starts alone with free space" start_alone
check ".stale has the last value" holds "$M2/.stale/key" logged
check "it stops" stop_node_of 2

# ---- A snapshot install ---------------------------------------------------

launch_node 1
launch_node 2
check "both return" node_serves 2
check "a large file is written" limit cp "$WORK/large" "$M2"
exec 3<"$M2/.stale/large" 4<"$M2/.snapshot"
check "a read of .stale begins" limit dd bs=4k count=1 of="$WORK/read" <&3
check "a backup begins" limit dd bs=4k count=1 of="$WORK/backup" <&4
check "the learner hangs" freeze "$(pid_of 2)"
check "the file changes" limit dd if=/dev/urandom of="$M1/large" bs=1M count=1
check "more is written than the sockets hold" write_mebibytes 20
# A voter that restarts no longer retains entries for the learner.
check "the voter restarts" restart 1
check "it compacts its log" write_mebibytes 45
kill -CONT "$(pid_of 2)"
check "the learner installs a snapshot" poll has_installed
check "the read ends" in_shell sh 'cat >>"$1"' "$WORK/read" <&3
check "with the value that it began with" cmp "$WORK/large" "$WORK/read"
check "the backup ends" in_shell sh 'cat >>"$1"' "$WORK/backup" <&4
check "it is whole" limit "$HUFFCTL" snapshot verify "$WORK/backup"
exec 3<&- 4<&-
check ".stale has the new value" limit cmp "$M1/large" "$M2/.stale/large"
check "all stop" stop_cluster

# ---- A corrupt database ---------------------------------------------------

launch_node 3 --bootstrap
check "another cluster starts" node_serves 3
launch_node 4 --learner --join "$(address_of 3)"
check "a learner joins" node_serves 4
check "it writes a large file" limit cp "$WORK/large" "$M4"
check "it restarts" restart 4
check "it patches the file" patch_large "$M4"
check "it is killed" kill_node_of 4
check "the file's table is corrupted" corrupt_table
check "it refuses to start" refuses 4 "${table##*/}"
check "the replay met the corruption" grep replay-incomplete "$NODE_LOG"
launch_node 4
check "the next start repairs it" node_serves 4
check ".stale has the file" limit cmp "$WORK/m3/large" "$M4/.stale/large"
check "it stops" stop_node_of 4
check "the voter is killed" kill_node_of 3

# ---- The database of another log ------------------------------------------

# This database ends early, in a later term than that entry of node 3's log.
launch_node 5 --bootstrap
check "a third cluster starts" node_serves 5
check "it restarts" restart 5
check "it stops" stop_node_of 5
rm -r "$WORK/d3/db-1"
cp -a "$WORK/d5/db-1" "$WORK/d3"
select_node 3
check "its database is refused elsewhere" refuses 4 "belong together"

finish
