#!/bin/sh
#
# Upgrades a cluster of a released version one node at a time under writes, and
# downgrades it in the same way. While the versions are mixed, each of them
# leads, survives the other's crash, and sends the other a snapshot.
#
# Usage: upgrade.sh COMMIT
#
# The release is built below $RELEASES.

# shellcheck source=tests/integration/lib/lib.sh
. "$(dirname "$0")/../lib/lib.sh"
# shellcheck source=tests/integration/lib/cluster_lib.sh
. "$(dirname "$0")/../lib/cluster_lib.sh"
# shellcheck source=tests/integration/lib/rolling_lib.sh
. "$(dirname "$0")/../lib/rolling_lib.sh"

need_fuse
[ "$(id -u)" = 0 ] || skip_all "only root can create all files of the tree"
COMPAT=$(dirname "$0")/../../compat
RELEASE=${RELEASES:?a directory for releases}/${1:?a commit}
OLD=$RELEASE/build/fs/huffleraft
NEW=$HUFFLERAFT
SNAPSHOT_MIB=160 # More than the leader's log retains for an absent follower.

# The release treated a carriage return as part of the token.
(umask 077 && printf 'a token of a released cluster\r\n' >"$WORK/token")
NODE_OPTIONS="$NODE_OPTIONS --cluster-token-file $WORK/token"

has_tree() {
	limit "$COMPAT/tree.py" list "$WORK/m$1/tree" >"$WORK/found" &&
		diff "$WORK/listing" "$WORK/found"
}

create_tree() {
	limit "$COMPAT/tree.py" create "$WORK/m1/tree" &&
		limit "$COMPAT/tree.py" list "$WORK/m1/tree" >"$WORK/listing"
}

# lock_excludes I J: while node I holds a lock, node J does not get it.
lock_excludes() {
	limit flock "$WORK/m$1/lock" sh -c \
		'flock -n -E 77 "$1" true; [ $? = 77 ]' sh "$WORK/m$2/lock"
}

is_healthy() {
	limit grep -qx ok "$WORK/m$1/.health"
}

# replace I DAEMON NAME: restarts node I under load with that program.
replace() {
	HUFFLERAFT=$2
	restart_under_load "$1" "$3.n$1"
	check "n$1 is healthy" poll is_healthy "$1"
	check "n$1 has the whole tree" has_tree "$1"
}

# leads_mixed_cluster I DAEMON: node I leads under load, crashes, and returns.
leads_mixed_cluster() {
	HUFFLERAFT=$2
	check "n$1 leads" transfer_leadership_to "$1"
	check "its lock excludes the other version" lock_excludes "$1" $((3 - $1))
	start_load "$1" "crash.n$1"
	check "clients are running on the other nodes" load_makes_progress
	check "n$1 is killed" kill_node_of "$1"
	check "the clients still make progress" load_makes_progress
	launch_node "$1"
	check "n$1 returns" all_connected 1 2 3
	stop_load
	check "no call has failed" not grep . "$WORK/refused"
}

has_installed_snapshot() {
	new_log | grep -q 'checkpoint-installed.*result="done"'
}

# gets_snapshot I DAEMON LEADER: makes node I fall behind and install a
# snapshot.
gets_snapshot() {
	HUFFLERAFT=$2
	transfer_leadership_to "$3" && stop_node_of "$1" &&
		limit dd if=/dev/urandom of="$WORK/m$3/filler" bs=1M \
			count="$SNAPSHOT_MIB" || return 1
	select_node "$1"
	mark_log
	launch_node "$1"
	poll has_installed_snapshot && node_serves "$1" && has_tree "$1" &&
		limit cmp "$WORK/m$1/filler" "$WORK/m$3/filler"
}

check "the release is built" "$COMPAT/build_release.sh" "$1" "$RELEASE"
HUFFLERAFT=$OLD
check "three nodes of the release" start_cluster 3
check "a tree with every kind of file" create_tree
[ "$FAILED" = 0 ] || finish

replace 1 "$NEW" upgrade
leads_mixed_cluster 1 "$NEW"
leads_mixed_cluster 2 "$OLD"
check "the new version installs a snapshot of the release" \
	gets_snapshot 1 "$NEW" 2
check "the release installs a snapshot of the new version" \
	gets_snapshot 2 "$OLD" 1
replace 2 "$NEW" upgrade
replace 3 "$NEW" upgrade

for i in 1 2 3; do
	replace "$i" "$OLD" downgrade
done
# Upgrade again: files that only the new version maintains are now out of date.
for i in 3 2 1; do
	replace "$i" "$NEW" again
done

for i in 1 2 3; do
	check "n$i has every line once" is_complete "$WORK/m$i/log"
done
check "all stop" stop_cluster
for i in 1 2 3; do
	check "the files of n$i are intact" \
		limit "$HUFFCTL" verify --data-dir "$WORK/d$i"
	check "its records are consistent" \
		limit "$HUFFCTL" check --data-dir "$WORK/d$i"
done

finish
