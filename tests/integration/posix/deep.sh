#!/bin/sh
#
# Checks the limit on the depth of directories, and trees that renames have made
# deeper than that.
#
# Usage: deep.sh [timed]
#   timed  uses two nodes with -o cache,inotify and 16,000 levels, and bounds
#          the time of writes and locks

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse
NODES=1 CHAINS=1 LEVELS=10
if [ "${1:-}" = timed ]; then
	NODES=2 CHAINS=7 LEVELS=2000 CALL_LIMIT=$((CALL_LIMIT * 3))
	NODE_OPTIONS="$NODE_OPTIONS -o cache=60,inotify"
fi

deep() {
	limit python3 "$(dirname "$0")/deep.py" "$@"
}

# Moves the tree `top` to the bottom of a new chain, which becomes `top`.
deepen() {
	deep nest "$MNT/new" "$1" && deep graft "$MNT/new" "$MNT/top" &&
		limit mv "$MNT/new" "$MNT/top"
}

is_explained() {
	limit grep "$1 .*: not applied: .* 2048 levels" "$MNT/.error"
}

must "the cluster starts" start_nodes "$NODES"
check "mkdir fails below the limit" \
	fails_with "File name too long" deep nest "$MNT/top" 2048
check ".error has the reason" is_explained mkdir
check "a file is written at the limit" deep write "$MNT/top" first
limit mkdir "$MNT/other"
check "no directory can be moved there" \
	fails_with "File name too long" deep graft "$MNT/top" "$MNT/other"
check ".error has the reason" is_explained rename

for _ in $(seq "$CHAINS"); do
	check "a rename makes the tree deeper" deepen "$LEVELS"
done
check "the file can be written" deep write "$MNT/top" second
check "it can be read" poll is second deep read "$ELSEWHERE/top"
if [ "${1:-}" = timed ]; then
	check "a write costs little more there" deep cost "$MNT/top" "$MNT/f"
	sed 's/^/# /' "$OUTPUT"
	deep nest "$MNT/cached" 2000
	check "deep changes do not delay locks on a node with a cache" \
		deep lock "$MNT/cached" "$ELSEWHERE/cached"
fi
check "a backup is saved" \
	limit "$HUFFCTL" snapshot save --mount "$MNT" "$WORK/backup"
check "it is restored" limit "$HUFFCTL" snapshot restore \
	--data-dir "$WORK/restored" "$WORK/backup"
check "its records are consistent" \
	limit "$HUFFCTL" check --data-dir "$WORK/restored"
check "the tree can be removed" limit rm -r "$MNT/top"
check "the other nodes stop" stop_cluster

finish
