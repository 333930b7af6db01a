#!/bin/sh
#
# Kills three nodes at an old cluster version under writes and a lock, while one of
# them lags, and then starts only this version. It must raise the cluster version
# once it has a quorum, and lose nothing.
#
# Usage: raise_cluster.sh RELEASE
#
# The cluster grows from the data of RELEASE. It runs the last release, which must
# still serve at that version, and is built below $RELEASES.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/release_lib.sh"
. "$(dirname "$0")/../lib/upgrade_events_lib.sh"

need_fuse
[ "$(id -u)" = 0 ] || skip_all "only root can read all files of the fixture"

# start_writer I: appends through node I until that fails, and notes each success.
start_writer() {
	(
		n=1
		while echo "$1.$n" >>"$WORK/m$1/log"; do
			echo "$1.$n" >>"$WORK/acknowledged"
			n=$((n + 1))
		done
	) 2>/dev/null &
	track_pid "$!"
	WRITERS="${WRITERS:-} $!"
}

# has_written I N
has_written() {
	grep -qx "$1.$2" "$WORK/acknowledged"
}

hold_lock() {
	flock "$WORK/m2/lock" sh -c ': >"$1"; exec sleep 999' sh "$WORK/locked" &
	track_pid "$!"
	poll test -e "$WORK/locked" && not limit flock -n "$WORK/m1/lock" true
}

kill_nodes() {
	kill -STOP "$(pid_of 1)" "$(pid_of 2)" &&
		kill_node_of 1 && kill_node_of 2 && kill_node_of 3 || return 1
	for writer in $WRITERS; do
		poll has_ended "$writer" || return 1
	done
}

# has_acknowledged_lines I: an append that was in flight may be there too.
has_acknowledged_lines() {
	limit sort "$WORK/m$1/log" >"$WORK/lines" &&
		is "" uniq -d "$WORK/lines" &&
		sort "$WORK/acknowledged" | is "" comm -13 "$WORK/lines" -
}

select_release "$LAST_RELEASE"
must "the last release is built" build_release
select_release "${1:?a release}"
HUFFLERAFT=$OLD
must "the last release opens the data" start_released_node
must "two more nodes join" eval 'join_node 2 && join_node 3 && all_connected 1 2 3'
must "they are at the old version" poll has_version 3 "$RELEASE_VERSION"
must "the tree is listed" eval 'limit "$COMPAT/tree.py" list "$WORK/m1/flushed" >"$WORK/listing"'
must "a program holds a lock" hold_lock
start_writer 1
start_writer 2
must "both writers have begun" eval 'poll has_written 1 20 && poll has_written 2 20'
must "n3 is frozen" freeze "$(pid_of 3)"
must "n3 falls behind" poll has_written 2 $(($(wc -l <"$WORK/acknowledged") + 100))
must "all nodes are killed" kill_nodes

HUFFLERAFT=$NEW
launch_node 3 --request-timeout 1s --election-timeout 500ms --heartbeat-interval 50ms
must "n3 mounts alone" poll_while_running 3 test -e "$WORK/m3/.status"
check "a node without a quorum serves no read" refuses_reads 3
check "a node without a quorum shows its files in .stale" limit test -d "$WORK/m3/.stale/flushed"
check "a node without a quorum keeps the old version" has_version 3 "$RELEASE_VERSION"
must "n3 stops" stop_node_of 3

launch_node 3
launch_node 1
for i in 1 3; do
	check "n$i serves with one other node" node_serves "$i"
	check "n$i is at version $OLDEST" poll has_version "$i" "$OLDEST"
	check "n$i has each acknowledged write once" has_acknowledged_lines "$i"
done
launch_node 2
check "the last node returns" all_connected 1 2 3
check "the last node follows the version" poll has_version 2 "$OLDEST"
check "the last node has each acknowledged write once" has_acknowledged_lines 2
check "the lock of the killed node is free" limit flock "$WORK/m3/lock" true
check "the tree is unchanged" has_listed_tree "$WORK/m3/flushed"
check_old_files flushed 1 2 3
check "all members have the same hash" poll ctl_on 1 check --cluster
check "all stop" stop_cluster
for i in 1 2 3; do
	check "the records of n$i are consistent" ctl check --data-dir "$WORK/d$i"
done

finish
