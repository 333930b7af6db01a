#!/bin/sh
#
# Runs a user's huffctl delete --if-rev on a file that has the attribute of a conditional
# delete as plain data, which was possible below cluster version 4.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/release_lib.sh"

need_fuse
[ "$(id -u)" = 0 ] || skip_all "needs root"
chmod 755 "$WORK"
cp "$HUFFCTL" "$WORK" # The build directory may be closed to other users.
KEY=$WORK/m1/own/key

must "the fixture is unpacked" tar -xf "$COMPAT/0.1.0_attribute.tar.xz" -C "$WORK"
launch_node 1
must "the node serves" node_serves 1
check "delete --if-rev does not take the stored attribute for the key" \
	exits_with 1 "setfattr -x" as_nobody "$WORK/huffctl" delete "$KEY" --if-rev 0
check "the stored attribute can be removed" as_nobody setfattr -x user.huffleraft.if_rev.0 "$KEY"
check "the removal of the stored attribute leaves the file" holds "$KEY" value
check "the node stops" stop_cluster

finish
