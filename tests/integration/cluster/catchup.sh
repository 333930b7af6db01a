#!/bin/sh
#
# A node that was away for longer than the log reaches, and one that comes when
# the log has long been cut, get the database itself; also when sender or
# receiver is killed meanwhile.
#
# Usage: catchup.sh [MEBIBYTES]

# shellcheck source=tests/integration/lib/lib.sh
STORY_LIMIT=${STORY_LIMIT:-1200}
. "$(dirname "$0")/../lib/lib.sh"
# shellcheck source=tests/integration/lib/cluster_lib.sh
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse
SIZE=${1:-160}
CALL_LIMIT=$((120 * PATIENCE))
M1=$WORK/m1 M3=$WORK/m3

# fill DIR MEBIBYTES: files that do not compress, of 1 MiB.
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

# Until it has applied as much as the first node had by now.
has_caught_up() {
	[ "$(node_says "$1" applied)" -ge "$WANTED" ]
}
catches_up() {
	WANTED=$(node_says 1 applied)
	poll has_caught_up "$1"
}

check "three nodes" start_cluster 3
[ "$FAILED" = 0 ] || finish
check "a file that will go" in_shell sh 'echo doomed >"$1/doomed"' "$M1"
check "the third is killed" kill_node_of 3
check "meanwhile $SIZE MiB are written" fill "$M1/big" "$SIZE"
check "and a file is removed" limit rm "$M1/doomed"
launch_node 3
check "the third gets a checkpoint" poll installed 3 1
check "and serves" node_serves 3
check "and catches up" catches_up 3
check "the removed file is gone" fails_with "No such file" \
	limit cat "$M3/doomed"
check "all is the same" same 1 3
check "it takes part" in_shell sh 'echo back >"$1/k"' "$M3"
check "kill -9 of it" kill_node_of 3
launch_node 3
check "it starts from what was installed" node_serves 3
check "without another one" not installed 3 2
check "the last value" holds "$M3/k" back

launch_node 4
check "a fourth one waits" node_becomes 4 unjoined
# More is written meanwhile than the log keeps for everybody.
head -c 16M /dev/urandom >"$WORK/value"
overwrites() {
	while [ ! -e "$WORK/enough" ]; do
		cat "$WORK/value" >"$M1/again" || return 1
	done
}
overwrites &
writer=$!
note_pid "$writer"
check "it joins, by a checkpoint" limit mkdir "$M1/.join/$(address_of 4)"
check "it was one" installed 4 1
: >"$WORK/enough"
check "what was written meanwhile succeeded" wait "$writer"
forget_pid "$writer"
check "all is the same there" same 1 4

# ---- Killed on the way ------------------------------------------------

has_logged() {
	new_log | grep -q "$1"
}

# kill_on_the_way RECEIVER VICTIM: starts the one, and kills the other before the
# checkpoint is installed.
kill_on_the_way() {
	select_node "$1"
	mark_log
	launch_node "$1"
	poll has_logged checkpoint-arrives && kill_node_of "$2" &&
		not has_logged checkpoint-installed
}

check "the fourth is killed" kill_node_of 4
check "more is written" fill "$M1/more" "$SIZE"
check "it is killed while a checkpoint arrives" kill_on_the_way 4 4
launch_node 4
check "it starts again, and catches up" catches_up 4
check "all is the same again" same 1 4
check "the third is killed" kill_node_of 3
check "still more" fill "$M1/third" "$SIZE"
leader=$(leader_number 1 2)
check "the sender of its checkpoint is killed" kill_on_the_way 3 "$leader"
launch_node "$leader"
check "which comes back" node_serves "$leader"
check "the third catches up all the same" catches_up 3
check "and has all" same 1 3
check "nothing is left of unfinished ones" is 4 \
	in_shell sh 'ls -d "$1"/d[1-4]/db-* | wc -l' "$WORK"

# ---- Rotten at the sender ---------------------------------------------

# The oldest large table: of keys that nobody writes any more.
table_of() {
	find "$WORK/d$1"/db-* -maxdepth 1 -name '*.sst' -size +2M | sort |
		head -n 1
}

# What compaction does is over: it would meet the damage first.
is_settled() {
	[ -z "$(find "$WORK/d$1" -name '*.sst' -newermt '-3 seconds')" ]
}
spoil() {
	poll is_settled "$1" || return 1
	ROTTEN=$(table_of "$1")
	python3 - "$ROTTEN" <<-'END'
		import os, sys
		with open(sys.argv[1], "r+b") as f:
		    at = os.path.getsize(sys.argv[1]) // 2
		    f.seek(at)
		    byte = f.read(1)[0]
		    f.seek(at)
		    f.write(bytes([byte ^ 4]))
	END
	echo "spoiled: $ROTTEN"
}
damage_is_found() {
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
check "a bit of the leader's database turns" spoil "$sender"
INSTALLED=$(grep -c 'checkpoint-installed.*result="done"' "$WORK/n3.log")
db=$(basename "$WORK"/d3/db-*)
launch_node 3
check "the third finds what it gets damaged" poll damage_is_found
NODE_PID=$(pid_of "$sender")
check "the leader looks, and ends" ends_with 4
rm -f "$WORK/n$sender.pid"
check "it names the file" grep -q "failed.*$(basename "$ROTTEN")" \
	"$WORK/n$sender.log"
check "the third gets a good one from the other" \
	poll installed 3 $((INSTALLED + 1))
check "until then it had kept its own" grep -q "checkpoint-abandoned" \
	"$WORK/n3.log"
check "it serves" node_serves 3
check "all is the same" same "$other" 3
check "which is a new database" not test -e "$WORK/d3/$db"
check "the damaged one is removed" \
	limit rmdir "$WORK/m3/.join/$(address_of "$sender")"
check "nothing is left of what was refused" is 3 \
	in_shell sh 'ls -d "$1"/d[1-4]/db-* | wc -l' "$WORK"
check "all stop" stop_cluster

finish
