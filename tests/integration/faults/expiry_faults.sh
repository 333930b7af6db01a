#!/bin/sh
#
# Tests that files and sessions expire on time and never early: with renewals,
# jumps of the wall clock, leader changes, pauses, crashes, and after a restore.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/expiry_lib.sh"

NODE_OPTIONS="--request-timeout 10s --election-timeout 1000ms
	--heartbeat-interval 100ms --session-timeout 3s"
TTL_MS=$((3000 * TIME_FACTOR))
MANY=1000
export CLOCKJUMP="$WORK/clockjump"
[ -n "$SANITIZER" ] || NODE_PRELOAD=$TOOLS/clockjump.so

# start_ttl FILE: creates a file with the TTL, and notes the time.
start_ttl() {
	RENEWED=$(now_ms)
	create_with "$1" ttl "${TTL_MS}ms"
}

# lasts_ttl FILE: waits for its expiry, and fails if that came early.
lasts_ttl() {
	poll is_gone "$1" && echo "lasted $(($(now_ms) - RENEWED)) ms" &&
		[ $(($(now_ms) - RENEWED)) -ge "$TTL_MS" ]
}

# renewed_by SCRIPT: runs it on node 2 late in a TTL, and expects a full TTL more.
renewed_by() {
	start_ttl "$M2/key" && in_shell sh ': >"$1"' "$M2/key" &&
		sleep $((TTL_MS / 2000)) && RENEWED=$(now_ms) &&
		in_shell sh "$1" "$M2/key" && lasts_ttl "$M3/key"
}

# survives_jump SECONDS: shifts the wall clock of all nodes during a TTL.
survives_jump() {
	start_ttl "$M2/key" && ln -sfn -- "$1" "$CLOCKJUMP" &&
		limit touch "$M2/stamp" &&
		shift_s=$(($(limit stat -c %Y "$M2/stamp") - $(date +%s) - $1)) &&
		[ "${shift_s#-}" -lt 60 ] && lasts_ttl "$M3/key"
}

# set_many TTL: gives the TTL to MANY files in the directory `many`.
set_many() {
	limit python3 -c 'import json, sys
for first in range(0, int(sys.argv[2]), 100):
    puts = [{"path": f"many/{first + i}", "value": "", "ttl": sys.argv[3]}
            for i in range(100)]
    with open(sys.argv[1], "wb", buffering=0) as txn:
        txn.write(json.dumps({"put": puts}).encode())' "$M2/.txn" "$MANY" "$1"
}

log_is_quiet() {
	applied=$(status_field 1 applied) && sleep 1 &&
		[ "$(status_field 1 applied)" = "$applied" ]
}

count_many() {
	limit ls "$M3/many" | wc -l
}
has_fewer_than() {
	[ "$(count_many)" -lt "$1" ]
}

transfer_to() {
	in_shell bash 'echo "n$2" >"$1/.leader"' "$M1" "$1" && node_becomes "$1" leader
}

# Changes the leader four times in a TTL, until the file is gone.
expires_between_leaders() {
	for i in 2 3 1 2 3 1 2 3; do
		is_gone "$1" && return
		transfer_to "$i" && sleep "$((TTL_MS / 4))e-3" || return 1
	done
	return 1
}

# pause_nodes I...: pauses them for longer than the silence that closes a
# connection plus the session timeout.
pause_nodes() {
	for i; do
		freeze "$(pid_of "$i")" || return 1
	done
	sleep 9
	for i; do
		kill -CONT "$(pid_of "$i")"
	done
}

is_locked() {
	limit flock -n -E 9 "$1" true
	[ $? = 9 ]
}

# check_pause HOLDER OTHER I...: pauses the nodes I, and expects that HOLDER
# keeps its lock and its files.
check_pause() {
	here=$WORK/m$1 there=$WORK/m$2
	shift 2
	flock --no-fork "$here/lock" sleep infinity &
	holder=$!
	track_pid "$holder"
	check "a program holds a lock" poll is_locked "$there/lock"
	check "its node has an ephemeral file" create_with "$here/live" ephemeral 1
	must "a TTL starts" start_ttl "$here/key"
	check "nodes $* are paused and resume" pause_nodes "$@"
	RENEWED=$((RENEWED + 8500))
	check "the pause does not count towards the TTL" lasts_ttl "$there/key"
	check "the ephemeral file remains" holds "$there/live" value
	check "the lock is still held" is_locked "$there/lock"
	kill "$holder"
	untrack_pid "$holder"
}

must "three nodes start" start_cluster 3
[ "$FAILED" = 0 ] || finish

check "a write renews" renewed_by 'echo new >"$1"'
check "touch renews" renewed_by 'touch "$1"'
check "truncating an empty file renews" renewed_by ': >"$1"'
if [ -z "$SANITIZER" ]; then
	check "a jump ahead does not hasten expiry" survives_jump 86400
	check "a jump back does not prevent it" survives_jump -86400
	rm "$CLOCKJUMP"
fi

must "a TTL starts" start_ttl "$M1/key"
check "changes of leader do not prolong it" expires_between_leaders "$M1/key"
check "changes of leader do not shorten a TTL" lasts_ttl "$M1/key"

# ---- Many files -------------------------------------------------------

check "many files get a long TTL" set_many 1h
check "they cause no log entries" poll log_is_quiet
check "they get a short TTL" set_many $((3 * TTL_MS))ms
check "the files still exist" is "$MANY" count_many
check "the first one expires" poll has_fewer_than "$MANY"
check "the others follow promptly" \
	within $((2000 * TIME_FACTOR)) poll has_fewer_than 1

# ---- Crashes ----------------------------------------------------------

leader=$(leader_number 1 2 3)
other=$((leader % 3 + 1))
check "the leader has an ephemeral file" create_with "$WORK/m$leader/lost" ephemeral 1
check "a follower has another" create_with "$WORK/m$other/kept" ephemeral 1
must "a TTL starts" start_ttl "$WORK/m$other/key"
sleep $((TTL_MS / 2000))
check "the leader is killed" kill_node_of "$leader"
check "the new leader continues the TTL" lasts_ttl "$WORK/m$other/key"
check "the killed node's file goes" poll is_gone "$WORK/m$other/lost"
check "the follower's file remains" holds "$WORK/m$other/kept" value
second=$(leader_number "$other" $((other % 3 + 1)))
check_pause $((6 - leader - second)) "$second" "$second"
launch_node "$leader"
check "the killed node returns" all_connected 1 2 3
check "it has lost the file too" poll is_gone "$WORK/m$leader/key"

check_pause "$other" "$leader" 1 2 3

check "a node is paused" freeze "$(pid_of "$other")"
check "its file goes with its session" poll is_gone "$WORK/m$leader/kept"
kill -CONT "$(pid_of "$other")"
check "after resuming, it can register again" \
	poll create_with "$WORK/m$other/again" ephemeral 1

# When it resumes, it still leads, and has not seen the others for a long time.
leader=$(leader_number 1 2 3)
first=$((leader % 3 + 1))
second=$((first % 3 + 1))
for i in 1 2 3; do
	check "node $i has an ephemeral file" create_with "$WORK/m$i/of$i" ephemeral 1
done
check "the leader is paused" freeze "$(pid_of "$leader")"
check "its file goes" poll is_gone "$WORK/m$first/of$leader"
sleep 3
kill -CONT "$(pid_of "$leader")"
check "the former leader registers again" \
	poll create_with "$WORK/m$leader/again" ephemeral 1
for i in "$first" "$second"; do
	check "node $i keeps its file" holds "$WORK/m$leader/of$i" value
done

must "a TTL starts" start_ttl "$M1/key"
check "a backup is taken" limit cp "$M1/.snapshot" "$WORK/backup"
for i in 1 2 3; do
	check "node $i is killed" kill_node_of "$i"
done
sleep $((TTL_MS / 1000))
RENEWED=$(now_ms)
for i in 1 2 3; do
	launch_node "$i"
done
check "the cluster returns" node_serves 1
check "the outage does not count towards the TTL" lasts_ttl "$M1/key"
check "the nodes stop" stop_cluster
for i in 1 2 3; do
	check "node $i is consistent" limit "$HUFFCTL" check --data-dir "$WORK/d$i"
done

# ---- Restore ----------------------------------------------------------

check "the backup is restored" \
	limit "$HUFFCTL" snapshot restore "$WORK/backup" --data-dir "$WORK/d4"
RENEWED=$(now_ms)
launch_node 4
check "the new cluster serves" node_serves 4
check "it has the file with the TTL" holds "$WORK/m4/key" value
check "the ephemeral file is gone" is_gone "$WORK/m4/again"
check "the TTL runs in full" lasts_ttl "$WORK/m4/key"
check "the node stops" stop_cluster
check "it is consistent" limit "$HUFFCTL" check --data-dir "$WORK/d4"

finish
