#!/bin/sh
#
# The last space goes just while the database writes a table: rm waits until
# there is room for the table, and works then, by itself; the node lives, and
# can be stopped meanwhile.
#
# Usage: full_flush.sh [SECONDS] without any room.

# shellcheck source=tests/integration/lib/lib.sh
. "$(dirname "$0")/../lib/lib.sh"

need_fuse
need_own_disk 512
need_bad_disk

HELD=${1:-0}

# Values that do not compress, and stay in memory: less than the write buffer.
fill() {
	in_shell bash 'for i in $(seq 8); do
		head -c 1000000 /dev/urandom >"$1/fill-$i" || exit 1
	done' "$MNT"
}

# Less than the write buffer, and more than is in it.
leave_little() {
	in_shell bash 'echo v >"$1"' "$MNT/other" 2>/dev/null
	take_rest 20
}

flush_has_failed() {
	new_log | grep "flush-failed"
}

# The database writes a table, and finds no room.
lose_room() {
	mark_log
	fill || return 1
	printf ENOSPC >"$SLOWSYNC"
	poll leave_little && poll flush_has_failed
}

# In the background, until it waits for the database.
begin_rm() {
	in_shell bash 'rm "$1"/fill-*' "$MNT" &
	RM=$!
	poll lags
}

lags() {
	[ "$(status_of lag)" -gt 0 ]
}

check "the node starts" start_node --request-timeout 300s
check "a key" in_shell sh 'echo v1 >"$1"' "$MNT/key"
check "the disk fills up while a table is written" lose_room
check "what is there can be read" holds "$MNT/key" v1
check "rm waits" begin_rm
sleep "$HELD"
rm "$SLOWSYNC"
check "rm works when there is some" wait "$RM"
check "all are gone" not sh -c 'ls "$1"/fill-*' sh "$MNT"
check "the other file goes" rm "$DISK/else"
check "writing works again, by itself" \
	poll in_shell bash 'echo v2 >"$1"' "$MNT/key"
check ".health is ok again" poll holds "$MNT/.health" ok

check "a new start" restart_node --request-timeout 300s
check "it happens again" lose_room
check "rm waits again" begin_rm
check "the node stops" stop_node
wait "$RM"
rm "$SLOWSYNC"
check "it starts, with the disk still full" start_node
check "rm works" in_shell bash 'rm -f "$1"/fill-*' "$MNT"
check "the key" holds "$MNT/key" v2

finish
