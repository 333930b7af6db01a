#!/bin/sh
#
# Checks that no repeated change pushes an earlier removal out of the history,
# and that the gaps which it leaves are reported.
#
# Usage: history_gaps.sh COUNT HISTORY_BYTES [KIND...]    see repeat.py

TEST_TIMEOUT=${TEST_TIMEOUT:-1800}
. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/history_lib.sh"

need_fuse
TIMES=$1
LIMIT=$2
shift 2
[ $# -gt 0 ] ||
	set -- overwrite rewrite touch chmod xattr rename temporary recreate sparse heartbeat
CALL_LIMIT=$((CALL_LIMIT + TIMES / 100))
M=$WORK/m1

# Prints the first revision of the newest gap that has more than 10.
find_gap() {
	limit awk 'NR > 1 && $7 < newer - 10 { print $7 + 1; found = 1; exit }
		{ newer = $7 } END { exit !found }' "$M/.ctl/log"
}

lists_removal() {
	is 3 in_shell sh '"$1" log "$2" | grep -cE "^($3|$4|$5) .* delete  app"' \
		"$HUFFCTL" "$M/app" $((before + 1)) $((before + 2)) $((before + 3))
}

# replay_from REVISION: prints the kinds of the first three lines of a watcher.
replay_from() {
	in_shell sh 'exec 3<>"$1/.watch" && echo "from $2" >&3 && for _ in 1 2 3; do
		read -r _ kind _ <&3 && [ "$kind" = gap ] && echo gap || echo event
	done | xargs' "$M" "$1"
}

must "a node starts" start_cluster 1 --history-bytes "$LIMIT"
must "files are written" in_shell sh \
	'cd "$1" && mkdir app && seq 2000 >app/state && echo secret >app/key' "$M"
sums=$(limit cksum "$M/app/state" "$M/app/key")
before=$(limit cat "$M/.revision")
must "they are removed" limit rm -r "$M/app"
must "their service starts again" in_shell sh 'mkdir "$1" && echo 0 >"$1/state"' "$M/app"

for kind; do
	check "$kind is repeated $TIMES times" \
		limit python3 "$(dirname "$0")/repeat.py" "$kind" "$TIMES" "$M/app/state"
	check "after $kind, the history keeps to its limit" \
		poll history_at_most "$(status_field 1 history-max-bytes)"
	check "after $kind, the removal is in the log" lists_removal
done
check "the log has a gap" poll find_gap
gap=$(find_gap)
check "a tree in a gap is refused" fails_with "No data" limit ls "$M/.rev/$gap"
check ".error names the tree before the gap" \
	limit grep "nearest trees are revision $((gap - 1)) and" "$M/.error"
check "status makes no claim for busy files" poll exits_with 0 "except for busy files" \
	limit "$HUFFCTL" status --mount "$M"
check "the node stops" stop_node_of 1
launch_node 1
check "the node starts again" node_serves 1
gap=$(find_gap)
check "a watcher gets the gap between the events around it" \
	is "event gap event" replay_from $((gap - 1))
check "the service's file, which may have a TTL, is removed" limit rm -f "$M/app/state"
check "the removal is undone" limit "$HUFFCTL" revert --yes --to "$before" "$M/app"
check "the removed files are unchanged" is "$sums" limit cksum "$M/app/state" "$M/app/key"

check "the node stops again" stop_cluster
check "its records are consistent" "$HUFFCTL" check --data-dir "$WORK/d1"
finish
