#!/bin/sh
#
# Checks that an integration test keeps its nodes' logs if it fails, and only then.

. "$(dirname "$0")/../lib/lib.sh"

need_fuse
export LIB="${0%/*}/../lib"
KEPT=$WORK/kept

# inner_test COMMANDS: runs a test with two nodes, and one log in a subdirectory.
inner_test() {
	rm -rf "$KEPT"
	limit env KEPT_LOGS="$KEPT" sh -c '. "$LIB/lib.sh" && . "$LIB/cluster_lib.sh" && must nodes start_cluster 2 &&
		mkdir "$WORK/sub" && echo line | tee "$WORK/sub/node.log" >"$WORK/m1/key.log" && eval "$1"' inner "$1"
}

keeps_logs() {
	fails_with "The logs are in $KEPT/inner-" inner_test "$1" &&
		grep " node-started " "$KEPT"/*/n1.log && grep " node-started " "$KEPT"/*/n2.log &&
		grep line "$KEPT"/*/sub/node.log &&
		is "" find "$KEPT" -type f ! -name 'n[12].log' ! -name node.log
}

check "a failed check keeps the logs, and nothing else" keeps_logs 'check wrong false; stop_cluster; finish'
check "a failure beside a hung mount keeps the logs" keeps_logs 'freeze "$(pid_of 1)"; must wrong false'
must "a test passes" inner_test 'check stop stop_cluster; finish'
check "a test that passes keeps nothing" test ! -e "$KEPT"
finish
