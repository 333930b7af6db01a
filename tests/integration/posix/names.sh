#!/bin/sh
#
# Checks POSIX and Linux semantics of names, links, rename, times, listings and
# ownership on one node. The cases are in tests/tools/posix.py.
#
# Usage: names.sh [NAMES]
#   NAMES  the number of entries in the large directory, above 1000
#
# ORDINARY=true runs the same cases on a local file system.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/posix_lib.sh"

need_fuse
[ $# = 0 ] || export MANY_NAMES="$1"

must "the node starts" start_node
check_posix links "$MNT"
check_posix rename "$MNT"
check_posix times "$MNT"
check_posix names "$MNT"
check_posix listing "$MNT"
check_posix modes "$MNT"
if [ "$(id -u)" != 0 ]; then
	skip "devices are refused" "this needs root"
elif [ "$ORDINARY" = false ]; then
	check_posix devices "$MNT"
fi
check_users "$MNT"

# ---- After a crash ----------------------------------------------------

list_attributes() {
	limit find "$MNT" -printf '%P %i %n %M %U %G %s %T@ %C@ %l\n' | sort
}

as_before() {
	list_attributes >"$WORK/after" && diff "$WORK/before" "$WORK/after"
}

check "the tree can be listed" list_attributes
list_attributes >"$WORK/before"
check "the listing has more than 1000 names" \
	[ "$(wc -l <"$WORK/before")" -gt 1000 ]
check "the node is killed" kill_node
must "the node starts again" start_node
check "the tree is unchanged" as_before

finish
