#!/bin/sh
#
# Tests snapshot transfer. A node that is further behind than the leader's log,
# or that joins after compaction, must receive a snapshot. This must also work
# when the sender or the receiver is killed meanwhile, or the sender's database
# is corrupt.
#
# Usage: catchup.sh [MEBIBYTES]

TEST_TIMEOUT=${TEST_TIMEOUT:-1200}
. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse
SIZE=${1:-160}
CALL_LIMIT=$((120 * TIME_FACTOR))
M1=$WORK/m1 M3=$WORK/m3

# fill DIR MEBIBYTES: creates incompressible files of 1 MiB.
fill() {
	mkdir -p "$1" || return 1
	n=0
	while [ "$n" -lt "$2" ]; do
		head -c 1048576 /dev/urandom >"$1/$n" || return 1
		n=$((n + 1))
	done
}

sums() {
	(cd "$1" && find . -type f -print0 | sort -z | xargs -0 md5sum)
}

same() {
	sums "$WORK/m$1" >"$WORK/sums.1" && sums "$WORK/m$2" >"$WORK/sums.2" &&
		[ -s "$WORK/sums.1" ] && cmp "$WORK/sums.1" "$WORK/sums.2"
}

installed() {
	[ "$(grep -c 'checkpoint-installed.*result="done"' "$WORK/n$1.log")" \
		-ge "$2" ]
}

# Succeeds once the node has applied the index in $WANTED.
has_caught_up() {
	[ "$(status_field "$1" applied)" -ge "$WANTED" ]
}
catches_up() {
	WANTED=$(status_field 1 applied)
	poll has_caught_up "$1"
}

must "three nodes start" start_cluster 3
check "a file is created" in_shell sh 'echo doomed >"$1/doomed"' "$M1"
check "the third is killed" kill_node_of 3
check "meanwhile $SIZE MiB are written" fill "$M1/big" "$SIZE"
check "the first file is removed" limit rm "$M1/doomed"
launch_node 3
check "the third installs a snapshot" poll installed 3 1
check "it serves" node_serves 3
check "it catches up" catches_up 3
check "the removed file is gone" fails_with "No such file" \
	limit cat "$M3/doomed"
check "its tree is identical" same 1 3
check "it accepts a write" in_shell sh 'echo back >"$1/k"' "$M3"
check "it is killed" kill_node_of 3
launch_node 3
check "it starts from the installed snapshot" node_serves 3
check "it needs no second snapshot" not installed 3 2
check "it has the last value" holds "$M3/k" back

launch_node 4
check "a fourth node starts unjoined" node_becomes 4 unjoined
# Write more during the transfer than the log normally retains.
head -c 16M /dev/urandom >"$WORK/value"
overwrites() {
	while [ ! -e "$WORK/enough" ]; do
		cat "$WORK/value" >"$M1/again" || return 1
	done
}
overwrites &
writer=$!
track_pid "$writer"
check "it joins" limit mkdir "$M1/.join/$(address_of 4)"
check "it has installed a snapshot" installed 4 1
: >"$WORK/enough"
check "the concurrent writes succeeded" wait "$writer"
untrack_pid "$writer"
check "its tree is identical" same 1 4

# ---- Killed during a transfer -----------------------------------------

# kill_during_transfer RECEIVER VICTIM: starts the receiver, and kills the
# victim before the snapshot is installed.
kill_during_transfer() {
	select_node "$1"
	mark_log
	launch_node "$1"
	poll new_log_has checkpoint-arrives && kill_node_of "$2" &&
		not new_log_has checkpoint-installed
}

check "the fourth is killed" kill_node_of 4
check "more is written" fill "$M1/more" "$SIZE"
check "it is killed while it receives a snapshot" kill_during_transfer 4 4
launch_node 4
check "it starts again, and catches up" catches_up 4
check "its tree is identical" same 1 4
check "the third is killed" kill_node_of 3
check "more is written" fill "$M1/third" "$SIZE"
leader=$(leader_number 1 2)
check "the sender of its snapshot is killed" kill_during_transfer 3 "$leader"
launch_node "$leader"
check "the sender comes back" node_serves "$leader"
check "the third still catches up" catches_up 3
check "its tree is identical" same 1 3
check "no partial snapshot is left" is 4 \
	in_shell sh 'ls -d "$1"/d[1-4]/db-* | wc -l' "$WORK"

# ---- Corruption at the sender -----------------------------------------

# Prints the oldest large table, whose keys are no longer written.
table_of() {
	find "$WORK/d$1"/db-* -maxdepth 1 -name '*.sst' -size +2M | sort |
		head -n 1
}

# Succeeds once RocksDB's compaction is idle. It would otherwise find the
# corruption before the transfer does.
is_settled() {
	[ -z "$(find "$WORK/d$1" -name '*.sst' -newermt '-3 seconds')" ]
}
corrupt_table() {
	poll is_settled "$1" || return 1
	CORRUPT_TABLE=$(table_of "$1")
	python3 - "$CORRUPT_TABLE" <<-'END'
		import os, sys
		with open(sys.argv[1], "r+b") as f:
		    at = os.path.getsize(sys.argv[1]) // 2
		    f.seek(at)
		    byte = f.read(1)[0]
		    f.seek(at)
		    f.write(bytes([byte ^ 4]))
	END
	echo "corrupted: $CORRUPT_TABLE"
}
corruption_is_detected() {
	grep -q 'checkpoint-damaged.*\.sst' "$WORK/n3.log"
}

check "all are connected" all_connected 1 2 3 4
check "the fourth leaves" limit rmdir "$M1/.join/$(address_of 4)"
check "it stops" stop_node_of 4
rm -rf "$WORK/d4"
check "the third is killed once more" kill_node_of 3
check "much more is written" fill "$M1/fourth" "$SIZE"
sender=$(leader_number 1 2)
other=$((3 - sender))
check "a bit of the leader's database is flipped" corrupt_table "$sender"
INSTALLED=$(grep -c 'checkpoint-installed.*result="done"' "$WORK/n3.log")
db=$(basename "$WORK"/d3/db-*)
launch_node 3
check "the third detects a corrupt snapshot" poll corruption_is_detected
NODE_PID=$(pid_of "$sender")
check "the leader verifies its database and exits" ends_with 4
rm -f "$WORK/n$sender.pid"
check "it names the file" grep -q "failed.*$(basename "$CORRUPT_TABLE")" \
	"$WORK/n$sender.log"
check "the third installs a good snapshot from the other node" \
	poll installed 3 $((INSTALLED + 1))
check "it had abandoned the corrupt snapshot" grep -q "checkpoint-abandoned" \
	"$WORK/n3.log"
check "it serves" node_serves 3
check "its tree is identical" same "$other" 3
check "it has a new database" not test -e "$WORK/d3/$db"
check "the corrupt member is removed" \
	limit rmdir "$WORK/m3/.join/$(address_of "$sender")"
check "nothing is left of the refused snapshot" is 3 \
	in_shell sh 'ls -d "$1"/d[1-4]/db-* | wc -l' "$WORK"
check "all stop" stop_cluster

finish
