#!/bin/sh
#
# Tests `without-quorum read-only` on node 3, with the default timeouts.
#
# Usage: without_quorum.sh [OPTION...]     for node 3

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/net_lib.sh"
. "$(dirname "$0")/../lib/background_lib.sh"

need_fuse
need_net 3
NODE_OPTIONS="--insecure --keep-mount --inotify"
M=$WORK/m3

# ctl_in_net I ARGUMENT...
ctl_in_net() {
	node=$1
	shift
	in_net "$node" timeout "$CALL_LIMIT" "$HUFFCTL" "$@" --mount "$WORK/m$node"
}

# put I VALUE
put() {
	in_shell sh 'echo "$2" >"$1/app/key"' "$WORK/m$1" "$2"
}

set_up() {
	start_cluster 2 && join_node 3 "$@" && all_connected 1 2 3 &&
		limit mkdir "$M/app" && put 3 v0 &&
		ctl_in_net 1 config set without-quorum read-only && holds "$M/app/key" v0
}

# The reader ends at a failure, and prints each wait above 3.5 s.
start_reader() {
	background reader python3 -uc 'import sys, time
while True:
    began = time.monotonic()
    assert open(sys.argv[1]).read().startswith("v")
    if time.monotonic() - began > 3.5:
        print("waited", time.monotonic() - began)
    time.sleep(0.01)' "$M/app/key"
}

start_watchers() {
	background watch "$HUFFCTL" watch "$M/.stale/app" -- echo ran
	background inotify inotifywait -m "$M/app"
	prints watch ran && prints inotify established
}

elect_and_reload() {
	alone 1 && poll put 2 v1 && heal && all_connected 1 2 3 &&
		ctl_in_net 3 reload && poll ctl_in_net 3 leader n3 && ctl_in_net 3 reload && holds "$M/app/key" v1
}

# outage LEADER VALUE
outage() {
	old=$(limit cat "$M/app/key")
	all_connected 1 2 3 && poll ctl_in_net 2 leader "$1" && alone 3 && poll put 2 "$2" &&
		holds "$M/app/key" "$old"
}

recover() {
	heal && poll holds "$M/.health" ok && holds "$M/app/key" "$1"
}

power_cut() {
	for i in 1 2 3; do
		kill -KILL "$(pid_of "$i")" "$(cat "$WORK/d$i/LOCK")"
		wait "$(pid_of "$i")"
		unmount "$WORK/m$i"
	done
}

must "three nodes start, and store the setting" set_up "$@"
start_reader
check "the leader is cut off, and the node reloads in both roles" elect_and_reload
check "an election or a reload causes no stale reads" \
	not grep stale-reads "$WORK/n3.log"

must "watchers start" start_watchers
check "a follower that is cut off serves its copy" outage n2 v2
check "300 reads take less than 3 s" within 3000 in_shell sh \
	'for i in $(seq 300); do read -r _ <"$1/app/key" || exit; done' "$M"
check "a change fails at once, and so blocks no reader" \
	within 1000 fails_with "Read-only" limit chmod 700 "$M/app"
check "reads are current as soon as .health says ok" recover v2
check "huffctl watch reports the missed change" prints watch app/key
check "inotify reports the missed change" prints inotify "CLOSE_WRITE.* key"

check "a leader that is cut off serves its copy" outage n3 v3
check "it has had no leader for 3 s" poll limit grep "for [3-9]\." "$M/.health"
check "it reloads without a quorum" ctl_in_net 3 reload
check "it serves its copy without a new wait" within 1000 holds "$M/app/key" v2
check "the former leader catches up" recover v3
check "the reader is still running" ends_on reader TERM 143
check "no read failed or waited too long" is "" cat "$WORK/reader.out"
check "the watchers stop" eval 'ends_on watch KILL 137 && ends_on inotify KILL 137'

power_cut
launch_node 3 "$@"
check "a node that boots alone serves within 5 s" within 5000 poll holds "$M/app/key" v3
background late inotifywait -m "$M/app"
check "an inotify watch can be set meanwhile" prints late established
alone 3
launch_node 1
launch_node 2
check "the others return without it, and change the file" eval 'node_serves 1 && put 1 v4'
check "the node catches up" recover v4
check "the watch from the outage reports the change" prints late "CLOSE_WRITE.* key"
check "that watcher stops" ends_on late KILL 137
check "the nodes stop" stop_cluster
check_net_gone
finish
