#!/bin/sh
#
# Checks --bootstrap-expect on loopback: wrong lists, the wait for all nodes,
# and that a node which has lost its data never creates a second cluster. The
# node with the lowest address, node 1, creates the cluster.
#
# Usage: bootstrap_expect.sh [slow]
#
# "slow" adds nodes that do not fit, and a cluster without a quorum.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/formation_lib.sh"

SLOW=${1:-}
need_fuse

A1=$(address_of 1)
A2=$(address_of 2)
A3=$(address_of 3)
SHORT="--request-timeout=300ms --election-timeout=300ms
	--heartbeat-interval=50ms"

# expecting I [OPTION...]: starts node I. Each node has another order of the list.
expecting() {
	own=$1
	shift
	launch_node "$own" --bootstrap-expect 3 \
		--join "$(list_of $((own % 3 + 1)) "$own" $(((own + 1) % 3 + 1)))" "$@"
}

# impatient I [OPTION...]: like expecting, but requests fail quickly.
impatient() {
	own=$1
	shift
	# shellcheck disable=SC2086 # A list of words.
	expecting "$own" $SHORT "$@"
}

stop_and_wipe() {
	stop_node_of "$1" && rm -r "$WORK/d$1"
}

# ---- Wrong configurations ---------------------------------------------

select_node 1
check "a missing list is refused" refuses 2 "but lists 0" --bootstrap-expect 3
check "a short list is refused" refuses 2 "exactly 3 addresses, but lists 2" \
	--bootstrap-expect 3 --join "$(list_of 1 2)"
check "a long list is refused" refuses 2 "exactly 3 addresses, but lists 4" \
	--bootstrap-expect 3 --join "$(list_of 1 2 3 4)"
check "a repeated address is refused" refuses 2 "lists $A2 twice" \
	--bootstrap-expect 3 --join "$(list_of 1 2 2)"
check "a list without the node is refused" \
	refuses 2 "does not list this node's address, $A1" \
	--bootstrap-expect 3 --join "$(list_of 2 3 4)"
for option in --bootstrap --learner; do
	check "$option is refused" refuses 2 "cannot be combined with $option" \
		--bootstrap-expect 3 --join "$(list_of 1 2 3)" "$option"
done

# ---- Waiting for all nodes --------------------------------------------

impatient 1
check "the first node mounts" node_becomes 1 unjoined
check ".health names both missing nodes" health_says 1 \
	"^unjoined: .*waiting for $A2 \(Connection refused\), $A3 \(Connection ref"
check "it shows no tree" serves_nothing 1
check "SIGTERM stops it" stop_node_of 1
expecting 1
expecting 2

if [ "$SLOW" ]; then
	(umask 077 && echo "a token of another cluster" >"$WORK/token")
	expecting 3 --cluster-token-file "$WORK/token"
	check ".health reports another token" health_says 1 "$A3 \(its token"
	check "that node stops" stop_and_wipe 3

	expecting 3 --join "$(list_of 2 3 4)"
	check ".health reports another list" health_says 1 "$A3 \(its --join"
	check "that node stops" stop_and_wipe 3

	mkdir "$WORK/d3" && cp "$WORK/d1/identity" "$WORK/d3"
	expecting 3
	check ".health reports a copied node ID" health_says 1 "$A3 \(it has the node ID"
	check "that node stops" stop_and_wipe 3
fi

check "two of three wait for the third alone" health_says 1 \
	"waiting for $A3 \(Connection refused\)$"
check "they have created nothing" not grep bootstrapping "$WORK"/n?.log
expecting 3
check "the third node completes the cluster" is_one_cluster 1 2 3
check "only the lowest address has created it" \
	is "$WORK/n1.log" grep -l bootstrapping "$WORK"/n?.log
check "a key is written" write_key 3 v1
CLUSTER=$(status_field 1 cluster)

# ---- The creator loses its data ---------------------------------------

check "all stop" stop_cluster
rm -r "$WORK/d1"
impatient 1
check "while the others are down it waits" health_says 1 \
	"waiting for $A2 \(Connection refused\), $A3 \(Connection refused\)$"
if [ "$SLOW" ]; then
	impatient 2
	check "with one of them up it asks to join" health_says 1 "joining through"
	check "it shows no tree" serves_nothing 1
fi
check "all stop" stop_cluster
for i in 1 2 3; do
	expecting "$i"
done
check "with both up it learns the remedy" \
	health_says 1 "another member has this address"
check "node 2 serves" node_serves 2
check "the old member is removed" limit rmdir "$WORK/m2/.join/$A1"
check "the node joins" is_one_cluster 1 2 3
check "it is the same cluster" is "$CLUSTER" status_field 1 cluster
check "it has the key" holds "$WORK/m1/key" v1

# ---- The setting stays after the members have changed -----------------

check "a member is removed" limit rmdir "$WORK/m2/.join/$A3"
check "all stop" stop_cluster
expecting 1
expecting 2 --join "$(list_of 1 2)"
check "two of three members start and serve" is_one_cluster 1 2
check "they accept a write" write_key 2 v2
check "all stop" stop_cluster

finish
