#!/bin/sh
#
# An ordinary user's node loses its data and bootstraps again. Its old cluster dials it
# before it has given the root directory to that user. It must mount all the same, so
# that .health can name the remedy. empty_node.sh has the other cases.

. "$(dirname "$0")/../lib/user_lib.sh"
rerun_as_user "$@"

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse
need_bad_disk
[ "$(id -u)" != 0 ] || skip_all "cannot switch to an unprivileged user"

must "a cluster of two starts" start_cluster 2
must "a member stops" stop_node_of 2
rm -r "$WORK/d2"

# Slow the node's Raft log, so that the old cluster dials it before its first commit.
printf SLOW >"$SLOWSYNC"
launch_node 2 --bootstrap
must "the old cluster dials the node before its first commit" poll grep other-cluster "$WORK/n2.log"
rm "$SLOWSYNC"
check ".health names the remedy" poll limit grep "^other-cluster: .*--join" "$WORK/m2/.health"
check "the log says that the user does not own the root" poll grep root-not-owned "$WORK/n2.log"

must "the old cluster stops" stop_node_of 1
must "the node stops" stop_node_of 2
launch_node 2 --bootstrap
must "the node starts again" node_becomes 2 leader
check "the root is now the user's" is "$(id -u)" limit stat -c %u "$WORK/m2"
check "the node stops again" stop_cluster

finish
