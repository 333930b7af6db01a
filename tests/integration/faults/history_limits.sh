#!/bin/sh
#
# Checks that the history stays within its time, its size and the disk.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/history_lib.sh"

need_fuse
[ "$(id -u)" = 0 ] || skip_all "only root can mount a small file system"
M=$WORK/m1
DISK=$WORK/d1
CALL_LIMIT=$((CALL_LIMIT * 4)) # One command writes 600 MiB.

# overwrite FILE MIB TIMES
overwrite() {
	for _ in $(seq "$3"); do
		limit dd if=/dev/urandom of="$1" bs=1M count="$2" status=none || return 1
		sleep 0.1 # The test is not about outrunning the compaction.
	done
}

# resize MIB
resize() {
	mount -o "remount,size=${1}m" "$DISK"
}

used_mib() {
	df --output=used -B1M "$DISK" | tail -n 1
}

history_between() {
	not history_at_most $(($1 << 20)) && history_at_most $(($2 << 20))
}

uses_at_most() {
	[ "$(used_mib)" -le "$1" ]
}

# squeezed_to MIB: leaves less than a quarter of the disk free while more than
# MIB is used. A running compaction changes the usage, so one call is not enough.
squeezed_to() {
	used=$(used_mib)
	[ "$used" -le "$1" ] && return
	resize $((used * 4 / 3 - 10))
	return 1
}

has_free() {
	[ "$(df --output=avail -B1M "$DISK" | tail -n 1)" -ge "$1" ]
}

# count_kept REVISION: counts the files in that tree's `big` that can be read.
count_kept() {
	in_shell sh 'for f in "$1"/*; do head -c 1 "$f" >/dev/null 2>&1 && echo; done |
		wc -l' "$M/.rev/$1/big"
}

restart() {
	stop_node_of 1 && launch_node 1 "$@" && node_serves 1
}

mkdir "$DISK"
mount -t tmpfs -o size=2g,mode=700 tmpfs "$DISK" && track_mount "$DISK"
must "a node starts" start_cluster 1 --history-retention 2s
check "a secret is written" in_shell sh 'echo secret >"$1/key"' "$M"
secret=$(cat "$M/.revision")
check "the secret is replaced" in_shell sh 'echo other >"$1/key"' "$M"
check "it is still readable" holds "$M/.rev/$secret/key" secret
check "an idle node deletes it in time" poll is 0 status_field 1 history-bytes
check "it is gone" fails_with "No data" limit cat "$M/.rev/$secret/key"

check "the node gets a small limit" restart --history-bytes 4MiB --quota-bytes 8MiB
check "a point is named" limit mkdir "$M/.rev/first"
check "the history does not count against the quota" overwrite "$M/busy" 1 20
check "it is thinned" poll history_at_most $((4 << 20))
check "the point remains" holds "$M/.rev/first/key" other
check "the last change remains" \
	limit cmp "$M/.rev/$(cat "$M/.revision")/busy" "$M/busy"
check "the node is healthy" holds "$M/.health" ok

check "a larger file is written" overwrite "$M/busy" 6 1
sum=$(cksum <"$M/busy")
check "a point names the larger file's tree" limit mkdir "$M/.rev/second"
check "it is removed" limit rm "$M/busy"
check "the points are reported" poll limit grep "^history-full: " "$M/.health"
check "a new one is refused" fails_with "quota" limit mkdir "$M/.rev/third"
check "the old one is whole" is "$sum" in_shell sh 'cksum <"$1"' "$M/.rev/second/busy"
check "it is released" limit rmdir "$M/.rev/second"
check "the node is healthy again" poll holds "$M/.health" ok

check "the node gets the defaults" restart
check "a small file is changed" in_shell sh 'echo new >"$1/key"' "$M"
early=$(($(cat "$M/.revision") - 1))
check "the paths of the next tree have been removed before" in_shell sh \
	'mkdir "$1" && (cd "$1" && seq 15 | xargs touch) && rm -r "$1"' "$M/big"
check "a tree is written" in_shell sh 'mkdir "$1/big" && for i in $(seq 15); do
	dd if=/dev/urandom of="$1/big/$i" bs=1M count=40 status=none || exit; done' "$M"
sums=$(in_shell sh 'cksum "$1"/big/*' "$M")
before=$(cat "$M/.revision")
check "it is removed" limit rm -r "$M/big"
check "the history grows past its limit" poll not history_at_most $((600 << 20))
check "the disk grows, for a second copy" resize 4096
check "the removal is undone" limit "$HUFFCTL" revert --yes --to "$before" "$M/big"
check "the tree is back" is "$sums" in_shell sh 'cksum "$1"/big/*' "$M"
before=$(cat "$M/.revision")
check "it is removed again" limit rm -r "$M/big"
check "the node restarts" restart
check "the older copy makes way" poll history_between 700 900
check "deleted data goes first when less than a quarter is free" poll squeezed_to 990
check "the newer copy is whole" is 15 count_kept "$before"
# Both sizes leave about 150 MiB, once the running compaction has ended.
check "the disk runs short" poll resize 1085
check "the older copy's space returns, without room to rewrite the newer" poll uses_at_most 800
check "the newer copy has lost nothing for that" is 15 count_kept "$before"
check "the disk runs short again" poll resize 925
check "the history shrinks" poll history_at_most $((600 << 20))
check "that makes room" poll has_free 200
check "the node logs why" poll grep "history-dropped kind=disk" "$WORK/n1.log"
check "doctor says so" exits_with 1 "the disk is nearly full" limit "$HUFFCTL" doctor --mount "$M"
check "a metric has the time of the loss to a short disk" \
	limit grep 'loss_timestamp_seconds{kind="disk"} [1-9]' "$M/.metrics"
check "a part of the removal stays" not is 0 count_kept "$before"
check "the small file's past stays" holds "$M/.rev/$early/key" other
check "writes work" poll in_shell sh 'echo other >"$1/key"' "$M"
check "the point is renewed" in_shell sh 'rmdir "$1" && mkdir "$1"' "$M/.rev/first"
check "the past is forgotten" limit "$HUFFCTL" history forget --mount "$M" --before now
# The log and the reserve keep 160 MiB. The database may keep 256
# plus a quarter of itself; see COMPACTION_REMOVED_BYTES_MIN.
check "its space returns" poll uses_at_most 510

check "the limit exceeds the disk" restart --history-bytes 1GiB
check "the disk shrinks" resize 600
check "deleted data goes before the disk is full" poll has_free 240
check "twice the disk's size is overwritten without an error" overwrite "$M/busy" 4 300
check "the history gave way" history_at_most $((400 << 20))
check "the point outlasted that" holds "$M/.rev/first/key" other
check "the history returns with the space" \
	poll in_shell sh 'echo x >"$1/key" && ls "$1/.rev/$(cat "$1/.revision")"' "$M"

check "the node stops" stop_cluster
check "its records are consistent" "$HUFFCTL" check --data-dir "$DISK"
finish
