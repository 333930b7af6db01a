#!/bin/sh
#
# Checks that the metrics and probes answer promptly while a disk or the event
# loop hangs, that faults move their counters, and that the HTTP server works in
# the background.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/metrics_lib.sh"

need_fuse
need_bad_disk
M1=$WORK/m1
NODE_OPTIONS="--request-timeout 3s --session-timeout 2s"

# all_answer_promptly I: expects node I to be live, but not ready.
all_answer_promptly() {
	within 1000 answers "$1" /livez "ok 200" &&
		within 1000 answers "$1" /readyz ".* 503" &&
		within 1000 metric_is "$1" server_healthy "== 0" &&
		within 1000 limit grep -x "huffleraft_server_healthy 0" \
			"$WORK/m$1/.metrics"
}

have_applied_the_same() {
	applied=$(status_field 1 applied)
	is "$applied" status_field 2 applied && is "$applied" status_field 3 applied
}

# Sets BLOCKED to a node whose event loop is blocked.
find_blocked() {
	for BLOCKED in 2 3; do
		! answers "$BLOCKED" /readyz ".*blocked 503" || return 0
	done
	return 1
}

starts_in_background() {
	select_node 4
	track_mount "$MNT"
	limit "$HUFFLERAFT" --data-dir "$DATA" --listen "$ADDRESS" --bootstrap \
		--log-file "$NODE_LOG" --metrics-listen "$(http_address_of 4)" "$MNT"
}

check "a daemon starts in the background" starts_in_background
check "it is ready at once" answers 4 /readyz "ok 200"
check "it is unmounted" unmount "$MNT"
check "its port closes" poll answers 4 /livez 000

must "three nodes start" start_cluster 3
# A node that has just joined may have no session yet. A change needs one.
must "a follower has a session" limit mkdir "$WORK/m3/session"

check "a follower is frozen" freeze "$(pid_of 3)"
check "its session expires" poll grep session-expired "$WORK/n1.log"
kill -CONT "$(pid_of 3)"
check "it counts the loss" poll metric_is 3 lock_leases_lost_total "== 1"

check "it is killed" kill_node_of 3
flock -F "$M1/locked" sleep 600 &
track_pid "$!"
check "a lock is taken" poll metric_is 1 locks_held "== 1"
check "the log is compacted meanwhile" in_shell sh 'for i in $(seq 160); do
	dd if=/dev/urandom of="$1/$i" bs=1M count=1 status=none || exit; done' "$M1"
launch_node 3
check "it counts the installed snapshot" \
	poll metric_is 3 snapshot_apply_duration_seconds_count ">= 1"
check "it counts the snapshot's lock" metric_is 3 locks_held "== 1"
check "the leader counts the sent one" \
	poll metric_is 1 snapshot_send_duration_seconds_count ">= 1"

check "all are ready" poll answers 3 /readyz "ok 200"

echo hang >"$SLOWSYNC"
check "a change fails" is_unavailable limit mkdir "$M1/d"
check "it is counted" metric_is 1 server_proposals_failed_total ">= 1"
check "the disk is reported" poll answers 1 /readyz ".*slow-disk.* 503"
check "all answer while the disk hangs" all_answer_promptly 1
rm "$SLOWSYNC"
for i in 1 2 3; do
	check "node $i is ready again" poll answers "$i" /readyz "ok 200"
done
check "all logs are durable" poll have_applied_the_same

# A node starts an election only if it has no log write pending.
echo hang >"$SLOWSYNC"
check "the leader is killed" kill_node_of 1
check "a vote blocks a follower's loop" poll find_blocked
check "all answer while the loop is blocked" all_answer_promptly "$BLOCKED"
check "a read fails" is_unavailable limit cat "$WORK/m$BLOCKED/1"
check "it is counted" metric_is "$BLOCKED" server_read_indexes_failed_total ">= 1"
rm "$SLOWSYNC"
check "the node is ready again" poll answers "$BLOCKED" /readyz "ok 200"
check "it has seen the new leader" \
	metric_is "$BLOCKED" server_leader_changes_seen_total ">= 2"
check "all stop" stop_cluster

finish
