#!/bin/sh
#
# Checks that token files that end in LF, in CRLF or without a line ending yield
# the same token, whichever node dials.

# shellcheck source=tests/integration/lib/lib.sh
. "$(dirname "$0")/../lib/lib.sh"
# shellcheck source=tests/integration/lib/cluster_lib.sh
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse
umask 077
printf '0123456789abcdef\r\n' >"$WORK/crlf"
printf '0123456789abcdef\n' >"$WORK/lf"
printf '0123456789abcdef' >"$WORK/bare"
printf '0123456789abcdeg\r\n' >"$WORK/other"

launch_node 1 --bootstrap --cluster-token-file "$WORK/crlf"
check "a node starts with CRLF" node_becomes 1 leader
check "it adds a node with LF" join_node 2 --cluster-token-file "$WORK/lf"
launch_node 3 --join "$(address_of 1)" --cluster-token-file "$WORK/bare"
check "a node without a line ending joins by --join" all_connected 1 2 3
launch_node 4 --cluster-token-file "$WORK/other"
check "a node starts with another token" node_becomes 4 unjoined
check "it is refused" fails_with "Key was rejected" \
	limit mkdir "$WORK/m2/.join/$(address_of 4)"
check "the nodes stop" stop_cluster
finish
