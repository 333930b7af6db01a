#!/bin/sh
#
# Checks that .health reports a node that rejects one snapshot after another,
# and that the problem ends with its cause.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse
[ "$(id -u)" = 0 ] || skip_all "only root can mount a tmpfs"
OBSTACLE=$WORK/d3/db-2

write_until_compacted() {
	head -c 8M /dev/urandom >"$WORK/value" || return 1
	for _ in $(seq 100); do
		limit cp "$WORK/value" "$WORK/m1/value" || return 1
		[ -e "$WORK/d1/log/log-0000000000000001" ] || return 0
	done
	return 1
}

health_has() {
	limit grep -E -- "$1" "$WORK/m3/.health"
}

must "three nodes start" start_cluster 3
check "n3 stops" stop_node_of 3
check "the leader compacts its log" write_until_compacted
check "the others pause" freeze "$(pid_of 1)" "$(pid_of 2)"
launch_node 3 --request-timeout 3s
check "n3 starts" poll test -e "$WORK/m3/.health"
mkdir "$OBSTACLE"
track_mount "$OBSTACLE"
check "its next database's name is taken" mount -t tmpfs tmpfs "$OBSTACLE"
kill -CONT "$(pid_of 1)" "$(pid_of 2)"
check ".health has the reason and a remedy" \
	poll health_has "^snapshot-rejected: .*: Device or resource busy; check"
check "it does not claim to catch up" not health_has "catching-up|stalled"
check "the obstacle is removed" umount "$OBSTACLE"
check "n3 becomes healthy" poll holds "$WORK/m3/.health" ok
check "it has the file" limit cmp "$WORK/value" "$WORK/m3/value"
check "the nodes stop" stop_cluster

finish
