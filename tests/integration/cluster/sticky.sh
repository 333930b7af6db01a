#!/bin/sh
#
# Tests creates and renames in a sticky directory while another node creates the name.
#
# Usage: sticky.sh ROUNDS [OPTION...]     the options are for the nodes

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse
[ "$(id -u)" = 0 ] || skip_all "needs root"
ROUNDS=$1
shift
DIR=$WORK/m2/sticky
chmod 755 "$WORK"

# race CREATOR RENAMER
race() {
	limit python3 "$(dirname "$0")/sticky.py" "$WORK/m1/sticky" "$DIR" "$ROUNDS" "$@"
}

# creates SCENARIO [ARGUMENT...]
creates() {
	limit python3 -B "$(dirname "$0")/sticky_creates.py" "$DIR" "$WORK/m1/sticky" "$@"
}

# replaces UID [OPTION...]: that user renames a file over one of user 1. The options
# are those of setpriv(1).
replaces() {
	limit install -o 1 /dev/null "$WORK/m1/sticky/key" &&
		limit setpriv --reuid "$@" sh -c 'echo new >"$0.$$" && mv -f "$0.$$" "$0"' "$DIR/key" &&
		holds "$WORK/m1/sticky/key" new
}

must "two nodes start" start_cluster 2 --keep-mount --max-value-bytes 64K "$@"
must "user 3 has a sticky directory" limit install -d -o 3 -m 1777 "$DIR"

check "root replaces a user's file" replaces 0
check "a user replaces its own file" replaces 1
check "a user cannot replace another's file" fails_with "not permitted" replaces 2
check "the directory's owner replaces a user's file" replaces 3
check "a user with CAP_FOWNER replaces another's file" replaces 2 --inh-caps +fowner --ambient-caps +fowner
check "of a create and another user's rename, exactly one succeeds" race 1 2
check "a rename succeeds beside the same user's create, and keeps its TTL" race 1 1
check "a new file's first write is one change, and goes into no other user's file" creates late_writes
check "after a reload, the first write goes into no other user's file" creates reloaded "$HUFFCTL" reload "$(pid_of 2)"

must "the nodes stop" stop_cluster
finish
