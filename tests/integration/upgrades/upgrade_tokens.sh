#!/bin/sh
#
# Checks that this version and a release connect with token files that the
# release takes literally. In a join, each of the two nodes dials the other.
#
# Usage: upgrade_tokens.sh RELEASE
#
# The release is built below $RELEASES.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/release_lib.sh"

need_fuse
select_release "${1:?a release}"
umask 077
printf 'a token of a released cluster \n\n' >"$WORK/trailing"
printf '\357\273\277a token of a released cluster\r\n\r\n' >"$WORK/marked"
printf '\t\000\377\r\n\n\200 binary\032\013 ' >"$WORK/binary"
printf 'the next token of the cluster\t\n' >"$WORK/next"

# connects OLD-OPTIONS NEW-OPTIONS: lets this version join the release.
connects() {
	rm -rf "$WORK/d1" "$WORK/d2"
	HUFFLERAFT=$OLD
	# shellcheck disable=SC2086 # A list of words.
	launch_node 1 --bootstrap $1
	node_becomes 1 leader || return 1
	HUFFLERAFT=$NEW
	# shellcheck disable=SC2086 # A list of words.
	launch_node 2 --join "$(address_of 1)" $2
	all_connected 1 2 && stop_cluster
}

must "the release is built" build_release
for file in trailing marked binary; do
	TOKEN="--cluster-token-file $WORK/$file"
	check "they connect with the $file token" connects "$TOKEN" "$TOKEN"
done
release_has 2 || finish

BOTH="--cluster-token-file $WORK/trailing --accepted-token-file $WORK/next"
NEXT="--cluster-token-file $WORK/next"
check "the release ends a rotation first" connects "$NEXT" "$BOTH"
check "this version ends it first" connects "$BOTH" "$NEXT"

finish
