#!/bin/sh
#
# Checks that the HTTP thread rests while the daemon has no descriptor for a connection.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/metrics_lib.sh"

need_fuse

# Prints the clock ticks of CPU time that the thread has used.
http_ticks() {
	awk '$2 ~ /http/ { print $14 + $15; found = 1 } END { exit !found }' /proc/"$(pid_of 1)"/task/*/stat
}

# A thread that spins uses 200 ticks while the probe waits. Load only lowers that.
rests_during_probe() {
	before=$(http_ticks) && exits_with 28 000 fetch 1 /livez --max-time 2 && after=$(http_ticks) &&
		echo "$((after - before)) ticks" && [ $((after - before)) -lt 20 ]
}

must "a node starts" start_cluster 1
usual=$(prlimit --pid "$(pid_of 1)" --nofile --noheadings --raw --output SOFT)
must "the daemon loses its descriptors" prlimit --pid "$(pid_of 1)" --nofile=3:
check "the HTTP thread rests while it cannot accept" rests_during_probe
must "the daemon gets its descriptors back" prlimit --pid "$(pid_of 1)" --nofile="$usual:"
check "the HTTP thread answers again" poll answers 1 /livez "ok 200"
check "the node stops" stop_cluster

finish
