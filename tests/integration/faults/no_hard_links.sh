#!/bin/sh
#
# Checks that a leader names the cause if its file system refuses the hard links of a
# snapshot, and that the new node gets the files once the cause is gone.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse
strace -o /dev/null true || skip_all "strace cannot trace here"
is_inspectable || skip_all "$NOT_INSPECTABLE"

# The Raft log of a recovered node lacks the old entries, so a new node needs a snapshot.
start_recovered() {
	start_cluster 1 && in_shell sh 'echo value >"$1"' "$WORK/m1/key" && stop_node_of 1 &&
		ctl recover --yes --data-dir "$WORK/d1" && start_cluster 1
}

must "a recovered node starts" start_recovered
strace -f -p "$(pid_of 1)" -o /dev/null -e 'inject=/^link:error=EPERM' 2>"$WORK/tracer" &
TRACER=$!
must "its hard links fail" poll grep -q attached "$WORK/tracer"
launch_node 2 --join "$(address_of 1)"
check "the leader's log says why it cannot make a snapshot" \
	poll has_logged "checkpoint-failed .*link.* $WORK/d1/db-2/.*Operation not permitted" 1
kill "$TRACER"
check "the new node gets the files once hard links work" poll holds "$WORK/m2/key" value
check "the nodes stop" stop_cluster

finish
