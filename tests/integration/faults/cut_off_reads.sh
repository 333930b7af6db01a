#!/bin/sh
#
# Checks that no kind of read gives an old answer on a node that is cut off.
# cut_off_reads.py has the table of reads, and describes the steps.
#
# Usage: cut_off_reads.sh [OPTION...]      OPTION: for the node that is cut off

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/net_lib.sh"
. "$(dirname "$0")/../lib/background_lib.sh"

need_fuse
need_net 3
NODE_OPTIONS="$NODE_OPTIONS --request-timeout 120s --session-timeout 120s"

# reaches STEP: fails at once if the readers have ended before that step.
reaches() {
	prints readers "^($1|Traceback)" && not grep -A 30 ^Traceback "$WORK/readers.out"
}

must "two nodes start" start_cluster 2
must "a third node joins" join_node 3 --election-timeout 1s --heartbeat-interval 100ms "$@"
must "the nodes connect" all_connected 1 2 3

background readers python3 -u "$(dirname "$0")/cut_off_reads.py" \
	"$WORK/m3" "$WORK/m1" "$WORK" "$@"
must "node 3 opens the files" reaches opened
must "node 3 is cut off" alone 3
: >"$WORK/cut"
must "node 1 changes the files, and node 3 begins to read" reaches waiting
must "node 3 is connected again" heal
must "the reads end" exits readers 0
must "the reads have answers" test -s "$WORK/answers"

while IFS='|' read -r kind answer; do
	check "$kind sees a change made while its node was cut off" is True echo "$answer"
done <"$WORK/answers"

must "the nodes stop" stop_cluster
check_net_gone
finish
