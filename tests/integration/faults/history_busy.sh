#!/bin/sh
#
# Checks that large removals can be undone, also beside a busy database.
#
# Usage: history_busy.sh [COMMITS [HISTORY_BYTES]]
# By default it is a day of one commit a second, with the default limit.

TEST_TIMEOUT=${TEST_TIMEOUT:-1800}
. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/history_lib.sh"

need_fuse
[ "$(id -u)" = 0 ] || skip_all "only root can mount a file system"
COMMITS=${1:-86400}
CALL_LIMIT=$((CALL_LIMIT + COMMITS / 50))
M=$WORK/m1
DISK=$WORK/d1
REMOVED=$((20 << 20)) # It comes on top of the default limit.

revert() {
	limit "$HUFFCTL" revert --yes --to "$1" "$M/$2"
}

mkdir "$DISK"
mount -t tmpfs -o size=20g,mode=700 tmpfs "$DISK" && track_mount "$DISK"
must "a node starts" start_cluster 1
check "the limit is a share of its disk" poll is $((1 << 30)) status_field 1 history-max-bytes
check "files are written" in_shell sh 'cd "$1" && mkdir app huge && seq 9999 >app/conf &&
	head -c 17M /dev/urandom >app/large && truncate -s 1G huge/a huge/b &&
	echo end | dd of=huge/b bs=1 seek=$(((1 << 30) - 4)) status=none' "$M"
sums=$(limit cksum "$M/app/conf" "$M/app/large")
before=$(limit cat "$M/.revision")
check "files with holes of twice the limit are removed" limit rm -r "$M/app" "$M/huge"
check "the history takes it" poll not history_at_most $((17 << 20))
check "a point makes the node prune" limit mkdir "$M/.rev/later"
check "it has" poll is 1 status_field 1 history-points
check "the holes take no room" history_at_most "$REMOVED"
check "the largest file is kept" is end limit tail -c 4 "$M/.rev/$before/huge/b"
check "no backup has it" in_shell sh '"$1" snapshot save --mount "$2" "$3" &&
	[ "$(stat -c %s "$3")" -lt 100000 ]' "$HUFFCTL" "$M" "$WORK/backup"
check "the others come back" revert "$before" app
check "unchanged" is "$sums" limit cksum "$M/app/conf" "$M/app/large"
check "the point is released" limit rmdir "$M/.rev/later"

if [ $# -gt 1 ]; then
	check "the past is forgotten" limit "$HUFFCTL" history forget --mount "$M" --before now
	REMOVED=0
	check "the node stops" stop_node_of 1
	launch_node 1 --history-bytes "$2"
	check "it gets a small limit" node_serves 1
fi
check "a database is created" sqlite_commits "$M/db" 1
before=$(limit cat "$M/.revision")
check "a file is removed" limit rm "$M/app/conf"
check "the database commits $COMMITS times" sqlite_commits "$M/db" "$COMMITS"
check "its oldest contents go" poll fails_with "too large" limit cat "$M/.rev/$before/db"
check "the history keeps to its limit" poll history_at_most \
	$(($(status_field 1 history-max-bytes) + REMOVED))
echo "# the history has $(($(status_field 1 history-bytes) >> 20)) MiB"
check "the removal is still in the log" in_shell sh \
	'"$1" log "$2" | grep "^$3 .* delete  app/conf"' "$HUFFCTL" "$M/app" $((before + 1))
check "status says how far undo reaches" exits_with 0 "reaches back to" \
	limit "$HUFFCTL" status --mount "$M"
check "the loss is logged" poll grep "history-dropped kind=busy" "$WORK/n1.log"
check "a metric has the time of the busy file's loss" \
	limit grep 'loss_timestamp_seconds{kind="busy"} [1-9]' "$M/.metrics"
check "it is undone" revert "$before" app
check "the file is unchanged" is "$sums" limit cksum "$M/app/conf" "$M/app/large"
check "the node is healthy" holds "$M/.health" ok

check "the node stops" stop_cluster
check "its records are consistent" "$HUFFCTL" check --data-dir "$DISK"
finish
