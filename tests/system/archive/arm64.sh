#!/bin/sh
#
# Runs the programs of the arm64 archive under qemu-user. Their node joins one
# from the amd64 archive, and each architecture reads the other's data.

. "$(dirname "$0")/../../integration/lib/lib.sh"
. "$(dirname "$0")/../../integration/lib/cluster_lib.sh"
. "$(dirname "$0")/archive_lib.sh"

TREE=$(dirname "$0")/../../compat/tree.py
NODE_OPTIONS="$RELAXED_OPTIONS --cluster-token-file $WORK/token"

prefix_of() {
	[ "$1" = 1 ] || echo qemu-aarch64-static
}

have_same_tree() {
	limit "$TREE" list "$WORK/m1/tree" >"$WORK/list" && [ -s "$WORK/list" ] &&
		limit "$TREE" list "$WORK/m2/tree" | diff "$WORK/list" -
}

new_token "$WORK/token"
must "the amd64 archive is unpacked" use_archive amd64
must "its node starts" start_cluster 1
check "it writes a tree" limit "$TREE" create "$WORK/m1/tree"
must "the arm64 archive is unpacked" use_archive arm64
check "its libraries have their notices" has_notices "$WORK/arm64/root"
launch_node 2 --join "$(address_of 1)" --inotify=false # The emulator cannot start the helper.
check "its node joins" poll has_voters "$WORK/m2" 2
[ "$FAILED" = 0 ] || finish
check "it has the tree" have_same_tree
check "it takes the leadership" \
	poll limit qemu-aarch64-static "$HUFFCTL" leader n2 --mount "$WORK/m2"
check "it changes the tree" limit "$TREE" change "$WORK/m2/tree"
check "the other node has the changes" have_same_tree
check "the nodes stop" stop_cluster
check "arm64 verifies the data of amd64" \
	limit qemu-aarch64-static "$HUFFCTL" verify --data-dir "$WORK/d1"
use_archive amd64
check "amd64 verifies the data of arm64" limit "$HUFFCTL" verify --data-dir "$WORK/d2"

finish
