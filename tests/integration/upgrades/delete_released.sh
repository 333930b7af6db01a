#!/bin/sh
#
# Runs a user's huffctl get and delete --if-rev in a cluster whose node 1 is of
# release 0.9.0, and on a file that release 0.3.0 has given the attribute of a
# conditional delete. The releases are built below $RELEASES.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/release_lib.sh"

need_fuse
[ "$(id -u)" = 0 ] || skip_all "needs root"
chmod 755 "$WORK"
cp "$HUFFCTL" "$WORK" # The build directory may be closed to other users.
KEY=$WORK/m1/own/key

select_release 0.9.0
must "the release is built" build_release
HUFFLERAFT=$OLD
must "an old node starts" start_cluster 1
HUFFLERAFT=$NEW
must "a new node joins" join_node 2
must "the user gets a directory" limit install -d -o 65534 -g 65534 "$WORK/m1/own"
must "the user has a key" as_nobody "$WORK/huffctl" put "$KEY" value
revision=$(limit getfattr --absolute-names --only-values -n user.huffleraft.rev "$KEY")

check "delete --if-rev names the release that it needs" \
	exits_with 5 "0.10.0" as_nobody "$WORK/huffctl" delete "$KEY" --if-rev "$revision"
check "the refused delete has left the key and its revision" \
	is "{\"revision\":$revision,\"path\":\"own/key\",\"value\":\"value\"}" \
	as_nobody "$WORK/huffctl" get --json "$KEY"
check "the refused delete has stored no attribute" is "" limit getfattr -m - "$KEY"
check "get -r starts again where the daemon has no frozen tree" \
	limit python3 "$(dirname "$0")/../lib/get_tree.py" busy "$WORK/huffctl" "$WORK/m2" "$WORK/m1"
check "delete --if-rev works on the new node" \
	as_nobody "$WORK/huffctl" delete "$WORK/m2/own/key" --if-rev "$revision"
check "the old node has applied that delete" fails_with "No such file" limit cat "$KEY"
must "the nodes stop" stop_cluster

select_release 0.3.0 # The last release that stores any attribute as plain data.
must "the release is built" build_release
must "the data is removed" rm -r "$WORK/d1" "$WORK/d2"
HUFFLERAFT=$OLD
must "a node of that release starts" start_cluster 1
must "the user gets a directory" limit install -d -o 65534 -g 65534 "$WORK/m1/own"
must "a key stores the attribute" \
	as_nobody sh -c 'echo value >"$1" && setfattr -n user.huffleraft.if_rev.0 "$1"' sh "$KEY"
must "the old node stops" stop_node_of 1
HUFFLERAFT=$NEW
launch_node 1
must "the upgraded node serves" node_serves 1
must "the upgrade is finished" poll finish_upgrade 1
check "delete --if-rev does not take the stored attribute for the key" \
	exits_with 1 "setfattr -x" as_nobody "$WORK/huffctl" delete "$KEY" --if-rev 0
check "the stored attribute can be removed" as_nobody setfattr -x user.huffleraft.if_rev.0 "$KEY"
check "the removal of the stored attribute leaves the file" holds "$KEY" value
check "the node stops" stop_cluster

finish
