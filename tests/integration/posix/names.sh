#!/bin/sh
#
# Names, links, renaming, times, listing and owners are as POSIX and Linux have
# them, on one node. What is tried is in tests/tools/posix.py.
#
# Usage: names.sh [NAMES]: the size of the large directory, above 1000
#
# ORDINARY=true shows what an ordinary file system makes of it.

# shellcheck source=tests/integration/lib/lib.sh
. "$(dirname "$0")/../lib/lib.sh"
# shellcheck source=tests/integration/lib/posix_lib.sh
. "$(dirname "$0")/../lib/posix_lib.sh"

need_fuse
[ $# = 0 ] || export MANY_NAMES="$1"

check "the node starts" start_node
check_posix links "$MNT"
check_posix rename "$MNT"
check_posix times "$MNT"
check_posix names "$MNT"
check_posix listing "$MNT"
check_posix modes "$MNT"
[ "$ORDINARY" = true ] || check_posix devices "$MNT"
check_users "$MNT"

# ---- After a crash ----------------------------------------------------

facts() {
	limit find "$MNT" -printf '%P %i %n %M %U %G %s %T@ %C@ %l\n' | sort
}

as_before() {
	facts >"$WORK/after" && diff "$WORK/before" "$WORK/after"
}

check "everything that is there now" facts
facts >"$WORK/before"
check "is something" [ "$(wc -l <"$WORK/before")" -gt 1000 ]
check "the node is killed" kill_node
check "and started again" start_node
check "all of it is the same" as_before

finish
