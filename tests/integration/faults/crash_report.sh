#!/bin/sh
#
# Tests what doctor, .status.json and the metrics say of a crash.
# Node 1 has a mount, and node 2 is a witness.
#
# Usage: crash_report.sh [RELEASE]
#   RELEASE  the keepers run this release, which is built below $RELEASES

. "$(dirname "$0")/../lib/lib.sh"
need_fuse
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/metrics_lib.sh"
. "$(dirname "$0")/../lib/release_lib.sh"
. "$(dirname "$0")/../lib/keeper_lib.sh"

NODE_OPTIONS="$NODE_OPTIONS --keep-mount"
CRASHED=server_last_crash_timestamp_seconds

start_witness() {
	printf '%s\n' "witness = true" "keep-mount = true" "data-dir = $WORK/d2" "listen = $(address_of 2)" \
		"metrics-listen = $(http_address_of 2)" "join = $(address_of 1)" >"$WORK/2.conf"
	# huffctl reload finds the keeper of a witness as the leader of its process group.
	setsid "$HUFFLERAFT" -f --config "$WORK/2.conf" >>"$WORK/n2.log" 2>&1 &
	echo "$!" >"$WORK/n2.pid"
	track_pid "$!"
	is_ready 2
}

is_ready() {
	poll answers "$1" /readyz "ok 200"
}

# on I ARGUMENT...: runs huffctl on node I.
on() {
	if [ "$1" = 1 ]; then
		ctl_on "$@"
	else
		shift
		ctl "$@" --config "$WORK/2.conf"
	fi
}

# crash I
crash() {
	select_node "$1"
	BEFORE=$(date +%s)
	crash_daemon && is_ready "$1"
}

start_again() {
	launch_node 1 && node_serves 1 && is_ready 1
}

reloads() {
	on "$1" reload && is_ready "$1"
}

# last_crash I: prints that field of the status.
last_crash() {
	on "$1" status --json | sed -n 's/.*"last_crash": *\([0-9a-z]*\).*/\1/p'
}

has_no_crash() {
	is null last_crash "$1" && metric_is "$1" "$CRASHED" "== 0" &&
		{ on "$1" doctor || :; } >"$WORK/doctor" && grep '^ok  *health' "$WORK/doctor" &&
		not grep ' crash ' "$WORK/doctor"
}

# has_crash_at I TIME
has_crash_at() {
	is "$2" last_crash "$1" && metric_is "$1" "$CRASHED" "== $2" &&
		exits_with 1 "crashed or was killed" on "$1" doctor && grep '^warning  *crash' "$WORK/captured"
}

# reports_crashes I NAME
reports_crashes() {
	check "$2 that was only reloaded reports no crash" eval "reloads $1 && has_no_crash $1"
	must "$2 crashes" crash "$1"
	when=$(metric "$1" "$CRASHED")
	check "$2 has the time of its crash" test "${when:-0}" -ge "$BEFORE" -a "${when:-0}" -le "$(date +%s)"
	check "$2 reports its crash in the status, the metrics and doctor" has_crash_at "$1" "$when"
	must "the clock moves on" poll eval '[ "$(date +%s)" -gt "${when:-0}" ]'
	check "$2 keeps the time of its crash in a reload" eval "reloads $1 && has_crash_at $1 $when"
	must "$2 crashes again" crash "$1"
	check "$2 reports its latest crash" metric_is "$1" "$CRASHED" "> $when"
}

if [ $# = 1 ]; then
	select_release "$1"
	must "the release is built" build_release
	install_program "$OLD"
fi
must "a node starts" start_cluster 1
must "a witness joins" start_witness
install_program "$BUILT"
reports_crashes 2 "a witness"
reports_crashes 1 "a node"
check "a crash leaves .health ok" poll holds "$WORK/m1/.health" ok
must "the node restarts" eval 'stop_node_of 1 && start_again'
check "a restart ends the report of a crash" has_no_crash 1

# These crashes leave no keeper that knows of them.
must "the keeper is killed" kill_node_of 1
must "a start fails at the mount" fails_with "cannot mount" limit "$HUFFLERAFT" -f --data-dir "$DATA" \
	--listen "$(address_of 1)" --name n1 -o context=nonsense "$WORK/m1"
must "the node starts" start_again
check "a killed keeper is reported, also after a failed start" has_crash_at 1 "$(metric 1 "$CRASHED")"
NODE_OPTIONS=${NODE_OPTIONS% --keep-mount}
must "the node restarts without a keeper" eval 'stop_node_of 1 && start_again'
check "a restart ends the report of a killed keeper" has_no_crash 1
must "that daemon is killed, and starts again" eval 'kill_node_of 1 && start_again'
check "a crash without a keeper is reported" has_crash_at 1 "$(metric 1 "$CRASHED")"
check "the nodes stop" eval 'stop_node_of 2 && stop_node_of 1'

finish
