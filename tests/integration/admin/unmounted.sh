#!/bin/sh
#
# Checks that a daemon whose busy mount was detached or covered does not report
# that all is well.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/metrics_lib.sh"

need_fuse
[ "$(id -u)" = 0 ] || skip_all "only root can cover the mount"

probes_answer() {
	answers 1 /livez "$1" && answers 1 /readyz "$1"
}

must "the node starts" start_cluster 1
check "the probes pass" poll probes_answer "ok 200"
check "another file system covers the mount" mount -t tmpfs cover "$MNT"
check "the probes fail" probes_answer "unmounted 503"
check "the cover is removed" umount "$MNT"
check "the probes pass again" poll probes_answer "ok 200"

cd "$MNT" || exit 1
check "the busy mount is detached" umount -l "$MNT"
check "the probes fail" probes_answer "unmounted 503"
check "the metrics have the problem" \
	metric_is 1 'server_problem{problem="unmounted"}' "== 1"
check "a program inside the mount sees the remedy" \
	limit grep "^unmounted: $MNT .*restart the daemon" .health
check "the mount point is removed" rmdir "$MNT"
check "the probes still fail" probes_answer "unmounted 503"
cd / || exit 1
NODE_PID=$(pid_of 1)
check "the daemon stops once its mount is unused" ends_with 0

finish
