#!/bin/sh
#
# Checks that token files that look alike yield the same token, whichever node
# dials, also during a rotation.

# shellcheck source=tests/integration/lib/lib.sh
. "$(dirname "$0")/../lib/lib.sh"
# shellcheck source=tests/integration/lib/cluster_lib.sh
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse
umask 077
printf '0123456789abcdef\r\n' >"$WORK/crlf"
printf '0123456789abcdef\n' >"$WORK/lf"
printf '0123456789abcdef' >"$WORK/bare"
printf '\357\273\277 0123456789abcdef\t\r\n\r\n' >"$WORK/edited"
printf '\n0123456789abcdef \n' >"$WORK/padded"
printf 'the former token \n' >"$WORK/former"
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
check "it stops" stop_node_of 4
launch_node 4 --join "$(address_of 1)" --cluster-token-file "$WORK/edited"
check "it joins with a byte order mark and blank lines" all_connected 1 2 3 4
launch_node 5 --join "$(address_of 4)" --cluster-token-file "$WORK/former" \
	--accepted-token-file "$WORK/padded"
check "a node joins with a padded second token" all_connected 1 2 3 4 5
check "the nodes stop" stop_cluster
finish
