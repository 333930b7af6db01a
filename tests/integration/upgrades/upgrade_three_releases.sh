#!/bin/sh
#
# Runs releases 0.1.0 and 0.2.0 and this version in one cluster, as happens when
# an upgrade begins before the previous one has ended. The cluster version then
# rises one step at a time.
#
# The releases are built below $RELEASES.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/release_lib.sh"
. "$(dirname "$0")/../lib/upgrade_events_lib.sh"
. "$(dirname "$0")/../lib/rolling_lib.sh"

need_fuse
[ "$(id -u)" = 0 ] || skip_all "only root can create all files of the tree"
(umask 077 && echo "a token of a released cluster" >"$WORK/token")
NODE_OPTIONS="$NODE_OPTIONS --cluster-token-file $WORK/token"

# leads_under_load I: node I leads while clients run on the other two.
leads_under_load() {
	start_load "$1" "lead$COUNT"
	check "n$1 leads" transfer_leadership_to "$1"
	check "the clients make progress" load_makes_progress
	stop_load
	check "no call has failed" not grep . "$WORK/refused"
}

all_have_version() {
	for i in 1 2 3; do
		poll has_saved_version "$i" "$1" || return 1
	done
}

select_release 0.1.0
must "release 0.1.0 is built" build_release
HUFFLERAFT=$OLD
must "three of its nodes start" start_cluster 3
must "they store a tree" create_old_tree 1
select_release 0.2.0
must "release 0.2.0 is built" build_release
[ "$FAILED" = 0 ] || finish
HUFFLERAFT=$OLD
restart_under_load 2 second.n2
HUFFLERAFT=$NEW
restart_under_load 3 new.n3

for leader in 1 2 3; do
	leads_under_load "$leader"
	check "the upgrade cannot be finished" \
		fails_with "Protocol not supported" finish_upgrade 3
	check "both old members are named" \
		explains 3 "n1 runs an older release, n2 runs an older release"
done
check_events_refused 3

restart_under_load 1 new.n1
for leader in 2 3; do
	leads_under_load "$leader"
	check "this version does not settle for cluster version 2" \
		fails_with "Protocol not supported" finish_upgrade 1
done
check "the cluster is still at version 1" all_have_version 1
check "release 0.2.0 finishes its own upgrade" finish_upgrade 2
check "the cluster is at version 2" all_have_version 2

select_release 0.3.0
must "release 0.3.0 is built" build_release
HUFFLERAFT=$OLD
restart_under_load 2 third.n2
check "it finishes its own upgrade" finish_upgrade 2
check "the cluster is at version 3" all_have_version 3
check_events_refused 1

HUFFLERAFT=$NEW
restart_under_load 2 new.n2
check "this version finishes the upgrade" finish_upgrade 1
check "the cluster is at version $NEWEST" all_have_version "$NEWEST"
check "the tree is unchanged" has_listed_tree "$WORK/m2/tree"
check_old_files tree 1 2 3
for i in 1 2 3; do
	check "n$i has every line once" is_complete "$WORK/m$i/log"
done
check "all stop" stop_cluster
for i in 1 2 3; do
	check "the records of n$i are consistent" \
		limit "$HUFFCTL" check --data-dir "$WORK/d$i"
done

finish
