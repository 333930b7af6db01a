#!/bin/sh
#
# Tests this version beside the last release, in a cluster that a restored backup has
# left at version 8. A reload is refused, and a follower that restarts or crashes waits, until
# the upgrade is finished or it leads. The release is built below $RELEASES.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/release_lib.sh"
. "$(dirname "$0")/../lib/keeper_lib.sh"
. "$(dirname "$0")/../lib/upgrade_mapper_lib.sh"

need_fuse
[ "$(id -u)" = 0 ] || skip_all "only root can read all files of the fixture"
NODE_OPTIONS="$NODE_OPTIONS --keep-mount"
REMEDY="does not serve cluster version 8.*huffctl upgrade finish on the leader"

restore() {
	tar -xf "$COMPAT/0.17.0.tar.xz" -C "$WORK" backup &&
		ctl snapshot restore "$WORK/backup" --data-dir "$WORK/d1"
}

put() {
	in_shell bash 'echo "$2" >"$1"' "$WORK/m$1/$2" "$3"
}

# runs I PROGRAM
runs() {
	is "$(readlink -f "$2")" readlink "/proc/$(cat "$WORK/d$1/LOCK")/exe"
}

reloads() {
	reload "$(pid_of "$1")" && runs "$1" "$BUILT"
}

# start_old_cluster N
start_old_cluster() {
	rm -rf "$WORK"/d[1-4] && restore && install_program "$OLD" && start_cluster "$1" &&
		poll has_version "$1" 8 && put 1 key old
}

# crashes I: kills the daemon, which the keeper replaces by the installed program.
crashes() {
	select_node "$1"
	crash_daemon && poll runs "$1" "$BUILT"
}

# Finishes the upgrade on n2, and reloads that node as soon as it can.
finish_and_reload() {
	ctl_on 2 upgrade finish && poll has_saved_version 2 9 && reloads 2
}

select_release "$LAST_RELEASE"
must "the release is built" build_release
must "three nodes of the release start at version 8" start_old_cluster 3
launch_node 4
must "a node of the release has no cluster" node_becomes 4 unjoined
install_program "$BUILT"

check "a node without a cluster reloads" reloads 4
check "the node without a cluster stops" stop_node_of 4
for i in 1 2; do
	check "the reload of n$i is refused" exits_with 2 "needs 9; run huffctl upgrade finish" \
		reload "$(pid_of "$i")"
	check "n$i still runs the release" runs "$i" "$OLD"
	check "n$i still takes writes" put "$i" "from$i" value
	check "n$i is still at version 8" has_version "$i" 8
done

must "n1 leads" poll ctl_on 1 leader n1
must "n3 stops" stop_node_of 3
launch_node 3 --request-timeout 4s
must "n3 restarts with this version" node_becomes 3 follower
check "a waiting node's .health names the remedy" poll limit grep "$REMEDY" "$WORK/m3/.health"
check "a waiting node serves no read" refuses_reads 3
check "a waiting node's .error names the remedy" explains 3 "$REMEDY"
check "a waiting node takes no write" is_unavailable put 3 key new
check "a waiting node takes no transaction" fails_with "Read-only" \
	put 3 .txn '{"put": [{"path": "key", "value": "new"}]}'
check "the refused transaction names the remedy" explains 3 "not applied: .*$REMEDY"
check "a waiting node shows the files in .stale" holds "$WORK/m3/.stale/key" old
check "a waiting follower has not raised the version" has_version 1 8

check "the leader finishes the upgrade" is "the cluster is at version 9" ctl_on 1 upgrade finish
check "the node then serves" node_serves 3
check "the refused writes were never applied" holds "$WORK/m3/key" old
check "the node then takes writes" put 3 key new
check "the node is then healthy" poll holds "$WORK/m3/.health" ok
for i in 1 2; do
	must "n$i has saved the version" poll has_version "$i" 9
	check "n$i reloads after the upgrade" reloads "$i"
	check "n$i has the write" holds "$WORK/m$i/key" new
done
check "all members have the same hash" poll ctl_on 1 check --cluster
check "all stop" stop_cluster

must "a second cluster starts at version 8" start_old_cluster 3
install_program "$BUILT"
must "n1 leads" poll ctl_on 1 leader n1
check "this version replaces a follower that crashes" crashes 3
check "the crashed follower's .health names the remedy" poll limit grep "$REMEDY" "$WORK/m3/.health"
check "the others take writes beside the crashed follower" put 2 key beside
must "a program maps a file at version 8" start_mapper 2
check "a follower of the release finishes the upgrade, and reloads" finish_and_reload
check "a mapping from version 8 gets its claim" poll limit grep -q '"mapping"' "$WORK/m1/.locks"
check "a mapping from version 8 keeps its stores" mapper_finishes 1
check "the crashed follower then serves" poll holds "$WORK/m3/key" beside
check "the second cluster stops" stop_cluster

must "a third cluster starts at version 8" start_old_cluster 2
install_program "$BUILT"
must "n1 leads" poll ctl_on 1 leader n1
must "this version replaces n2" crashes 2
check "a waiting node can take the lead" poll ctl_on 1 leader n2
check "a leader of this version raises the release's member" poll has_version 1 9
check "the new leader takes writes" put 2 key raised
check "the release serves on after the raise" holds "$WORK/m1/key" raised
check "the third cluster stops" stop_cluster

finish
