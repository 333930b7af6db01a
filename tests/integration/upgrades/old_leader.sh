#!/bin/sh
#
# Tests this version beside the last release, in a cluster that a restored backup has
# left at version 5. A reload is refused, and a restarted node waits, until the upgrade
# is finished. The release is built below $RELEASES.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/release_lib.sh"
. "$(dirname "$0")/../lib/keeper_lib.sh"

need_fuse
[ "$(id -u)" = 0 ] || skip_all "only root can read all files of the fixture"
NODE_OPTIONS="$NODE_OPTIONS --keep-mount"
REMEDY="does not serve cluster version 5.*huffctl upgrade finish on the leader"

restore() {
	tar -xf "$COMPAT/0.5.0.tar.xz" -C "$WORK" backup &&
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

select_release "$LAST_RELEASE"
must "the release is built" build_release
must "a backup of version 5 is restored" restore
install_program "$OLD"
must "three nodes of the release start" start_cluster 3
must "they are at version 5" poll has_version 3 5
launch_node 4
must "a node of the release has no cluster" node_becomes 4 unjoined
must "a key is written" put 1 key old
install_program "$BUILT"

check "a node without a cluster reloads" reloads 4
check "the node without a cluster stops" stop_node_of 4
for i in 1 2; do
	check "the reload of n$i is refused" exits_with 2 "cluster version 5" reload "$(pid_of "$i")"
	check "n$i still runs the release" runs "$i" "$OLD"
	check "n$i still takes writes" put "$i" "from$i" value
	check "n$i is still at version 5" has_version "$i" 5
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
check "a waiting follower has not raised the version" has_version 1 5

check "the leader finishes the upgrade" is "the cluster is at version 7" ctl_on 1 upgrade finish
check "the node then serves" node_serves 3
check "the refused writes were never applied" holds "$WORK/m3/key" old
check "the node then takes writes" put 3 key new
check "the node is then healthy" poll holds "$WORK/m3/.health" ok
for i in 1 2; do
	must "n$i has saved the version" poll has_version "$i" 7
	check "n$i reloads after the upgrade" reloads "$i"
	check "n$i has the write" holds "$WORK/m$i/key" new
done
check "all members have the same hash" poll ctl_on 1 check --cluster
check "all stop" stop_cluster

finish
