#!/bin/sh
#
# Checks that the history stays within its time, its size and the disk.

# shellcheck source=tests/integration/lib/lib.sh
. "$(dirname "$0")/../lib/lib.sh"
# shellcheck source=tests/integration/lib/cluster_lib.sh
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse
[ "$(id -u)" = 0 ] || skip_all "only root can mount a small file system"
M=$WORK/m1
DISK=$WORK/d1

# overwrite FILE MIB TIMES
overwrite() {
	for _ in $(seq "$3"); do
		limit dd if=/dev/urandom of="$1" bs=1M count="$2" status=none || return 1
		sleep 0.1 # The test is not about outrunning the compaction.
	done
}

history_at_most() {
	[ "$(status_field 1 history-bytes)" -le "$1" ]
}

restart() {
	stop_node_of 1 && launch_node 1 "$@" && node_serves 1
}

mkdir "$DISK"
mount -t tmpfs -o size=2g,mode=700 tmpfs "$DISK" && track_mount "$DISK"
check "a node starts" start_cluster 1 --history-retention 2s
check "a secret is written" in_shell sh 'echo secret >"$1/key"' "$M"
secret=$(cat "$M/.revision")
check "and replaced" in_shell sh 'echo other >"$1/key"' "$M"
check "it is still readable" holds "$M/.rev/$secret/key" secret
check "an idle node deletes it in time" poll is 0 status_field 1 history-bytes
check "it is gone" fails_with "No data" limit cat "$M/.rev/$secret/key"

check "the node gets a small limit" restart --history-bytes 4MiB --quota-bytes 8MiB
check "a point is named" limit mkdir "$M/.rev/first"
check "the history does not count against the quota" overwrite "$M/busy" 1 20
check "it is thinned" poll history_at_most $((4 << 20))
check "the point remains" holds "$M/.rev/first/key" other
check "so does the last change" \
	limit cmp "$M/.rev/$(cat "$M/.revision")/busy" "$M/busy"
check "the node is healthy" holds "$M/.health" ok

check "a larger file is written" overwrite "$M/busy" 6 1
sum=$(cksum <"$M/busy")
check "and named" limit mkdir "$M/.rev/second"
check "it is removed" limit rm "$M/busy"
check "the points are reported" poll limit grep "^history-full: " "$M/.health"
check "a new one is refused" fails_with "quota" limit mkdir "$M/.rev/third"
check "the old one is whole" is "$sum" in_shell sh 'cksum <"$1"' "$M/.rev/second/busy"
check "it is released" limit rmdir "$M/.rev/second"
check "the node is healthy again" poll holds "$M/.health" ok

check "the limit exceeds the disk" restart --history-bytes 1GiB
check "the disk shrinks" mount -o remount,size=600m "$DISK"
check "twice its size is overwritten without an error" overwrite "$M/busy" 4 300
check "the history gave way" grep history-dropped "$WORK/n1.log"
check "the point outlasted that" holds "$M/.rev/first/key" other
check "the history returns with the space" \
	poll in_shell sh 'echo x >"$1/key" && ls "$1/.rev/$(cat "$1/.revision")"' "$M"

check "the node stops" stop_cluster
check "its records are consistent" "$HUFFCTL" check --data-dir "$DISK"
finish
