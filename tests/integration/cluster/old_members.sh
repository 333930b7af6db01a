#!/bin/sh
#
# Checks what happens when nodes 2 and 3 return after the data of node 1 has
# become a new cluster at the same address. After `huffctl recover` they must
# stop serving. After a restore or --bootstrap, node 1 must stop
# instead. A node that cannot authenticate stops nobody.
#
# Usage: old_members.sh [slow]
#
# "slow" adds --bootstrap, the restore, wrong tokens and a mistaken recovery.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/formation_lib.sh"

SLOW=${1:-}
need_fuse

REMEDY="superseded: .*stop this node, move its data directory aside and start it"
(umask 077 && echo "the token of this cluster" >"$WORK/token" &&
	echo "the token of somebody else" >"$WORK/other")
NODE_OPTIONS="--request-timeout 30s --election-timeout 600ms
	--cluster-token-file $WORK/token"

# configured I [OPTION...]: starts node I with the settings of docs/operate/configure.md.
configured() {
	own=$1
	shift
	launch_node "$own" --bootstrap-expect 3 --join "$(list_of 1 2 3)" "$@"
}

# serves I VALUE: expects node I to be healthy, and to write and read.
serves() {
	health_says "$1" '^ok$' && write_key "$1" "$2" &&
		holds "$WORK/m$1/key" "$2"
}

# has_refused REASON: waits until node 1 has logged that refusal since its start.
has_refused() {
	select_node 1
	poll new_log_has "connection-refused .*$1"
}

is_superseded() {
	health_says "$1" "^$REMEDY" && node_is "$1" quarantined &&
		serves_nothing "$1" && limit grep -E "$REMEDY" "$WORK/m$1/.error" &&
		poll grep "quarantined .*$(address_of 1) was recovered" "$WORK/n$1.log"
}

# start_new [OPTION...]: starts node 1, which is a cluster of one.
start_new() {
	select_node 1 && mark_log
	configured 1 "$@" && health_says 1 '^ok$'
}

# Only an authenticated cluster stops a bootstrapped node.
check_bootstrapped_node() {
	launch_node 1 --bootstrap --cluster-token-file "$WORK/other"
	check "node 1 bootstraps with another token" node_becomes 1 leader
	check "it stops" stop_node_of 1
	configured 1 --cluster-token-file "$WORK/other"
	check "it reports the other cluster" health_says 1 '^other-cluster: '
	check "it keeps serving" write_key 1 alone
	check "it stops" stop_node_of 1
	configured 1
	check "with the right token it reports the other cluster" \
		health_says 1 '^other-cluster: '
	check "it stops serving" poll serves_nothing 1
	check "it stops" stop_node_of 1
}

# A restored node stops nobody.
check_restored_node() {
	check "the backup is restored" \
		limit "$HUFFCTL" snapshot restore "$WORK/backup" --data-dir "$WORK/d1"
	select_node 1 && mark_log
	configured 1
	check "it refuses the old members" has_refused "not members of one cluster"
	check "it reports them" health_says 1 '^other-cluster: '
	check "it serves nothing" serves_nothing 1
	check "an old member stops" stop_node_of 2
	configured 2
	check "it serves again after a restart" eval 'node_serves 2 && write_key 2 old'
	check "the restored node stops" stop_node_of 1
}

must "a cluster of three starts" start_cluster 3
check "a key is written" write_key 1 v1
check "a backup is saved" limit cp "$WORK/m1/.snapshot" "$WORK/backup"
check "node 1 stops" stop_node_of 1

if [ "$SLOW" ]; then
	mv "$WORK/d1" "$WORK/survivor"
	check_bootstrapped_node
	rm -r "$WORK/d1"
	check_restored_node
	rm -r "$WORK/d1" && mv "$WORK/survivor" "$WORK/d1"
fi

check "node 1 is recovered" limit "$HUFFCTL" recover --yes --data-dir "$WORK/d1"

if [ "$SLOW" ]; then
	check "it starts with another token" \
		start_new --cluster-token-file "$WORK/other"
	check "the old members fail to authenticate it" \
		has_refused "tokens do not match"
	check "they keep serving" serves 2 old
	check "it stops" stop_node_of 1
fi

check "the recovered node starts" start_new
for i in 2 3; do
	check "running node $i is told what to do" is_superseded "$i"
done
check "the recovered node has its data" holds "$WORK/m1/key" v1
check "it keeps serving" serves 1 recovered

check "all stop" stop_cluster
configured 2
configured 3
for i in 2 3; do
	check "node $i remembers that without the recovered node" is_superseded "$i"
done
check "all stop" stop_cluster

if [ "$SLOW" ]; then
	rm "$WORK/d2/quarantine" "$WORK/d3/quarantine"
	configured 2
	configured 3
	check "without the file quarantine the old cluster resumes" serves 3 old
	check "all stop" stop_cluster

	check "the recovered node starts" start_new
	must "its cluster grows" join_node 4
	configured 2
	configured 3
	for i in 2 3; do
		check "returning node $i is told what to do" is_superseded "$i"
	done
	check "node 4 is removed" limit rmdir "$WORK/m1/.join/$(address_of 4)"
	check "all stop" stop_cluster
fi

rm -r "$WORK/d2" "$WORK/d3"
configured 2
configured 3
check "the emptied nodes wait for the recovered node" health_says 2 \
	"waiting for $(address_of 1) \(Connection refused\)$"
configured 1
check "both join it" is_one_cluster 1 2 3
check "they have its data" holds "$WORK/m3/key" recovered
check "all stop" stop_cluster

finish
