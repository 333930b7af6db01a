#!/bin/sh
#
# Opens a history that a released version wrote. Its trees, its log and its points
# must read as they did then: before and after the upgrade is finished, and after
# more changes and pruning. tests/compat/make_history_fixture.sh has the contents.
#
# Usage: released_history.sh RELEASE

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/release_lib.sh"
. "$(dirname "$0")/../lib/fixed_clock_lib.sh"

need_fuse
[ "$(id -u)" = 0 ] || skip_all "only root can read all files of the fixture"
select_release "${1:?a release}"
export TZ=UTC

# The node lives in the fixture's time, so the retention never runs out.
unpack() {
	tar -xf "$COMPAT/${RELEASE}_history.tar.xz" -C "$WORK" &&
		mv "$WORK/data" "$WORK/d1" && set_clock $(($(cat "$WORK/time") + 60))
}

starts() {
	launch_node 1 "$@" && node_serves 1
}

# has_trees FILE...: compares .rev/ with these listings.
has_trees() {
	cat "$@" | without_inodes - >"$WORK/wanted"
	for listing in "$@"; do
		set -- "$@" "$MNT/.rev/${listing##*/}"
		shift
	done
	limit "$COMPAT/tree.py" list "$@" >"$WORK/found" &&
		without_inodes "$WORK/found" | diff "$WORK/wanted" -
}

# Later versions may add fields, and newer changes come first.
has_log() {
	limit "$HUFFCTL" log --json "$MNT" | python3 -c 'import json, sys
wanted = [json.loads(line) for line in open(sys.argv[1])]
found = [json.loads(line) for line in sys.stdin][-len(wanted):]
assert len(found) == len(wanted), found
for old, new in zip(wanted, found):
    assert old.items() <= new.items(), (old, new)' "$WORK/log"
}

check_history() {
	check "$1: the trees are the same" has_trees "$WORK"/past/*
	check "$1: so is the log" has_log
	check "$1: and the list of points" is "$(cat "$WORK/names")" limit ls "$MNT/.rev"
}

change() {
	in_shell sh 'cd "$1" && echo fifth >key && seq 5000 >old/blocks &&
		mv old/a renamed && rm -r old' "$MNT"
}

# A node that has just started reports 0.
history_is_below() {
	now=$(status_field 1 history-bytes) && [ "$now" -gt 0 ] && [ "$now" -lt "$1" ]
}

# prunes COMMAND...: waits until the command has made the history smaller.
prunes() {
	poll history_is_below $((1 << 30)) && bytes=$now &&
		"$@" && poll history_is_below "$bytes"
}

check "the fixture is unpacked" unpack
check "the node starts" starts
check "at a cluster version that it serves" poll has_served_version 1
check_history "as released"
check "the upgrade is finished" poll finish_upgrade 1
check "at the newest version" poll has_version 1 "$NEWEST"
check_history upgraded

check "old files are changed and removed" change
check "a restart deletes their inodes" eval 'stop_node_of 1 && starts'
check_history changed
check "the older point is removed" limit rmdir "$MNT/.rev/early"
oldest=$(cd "$WORK/past" && printf '%s\n' [0-9][0-9] | head -n 1)
check "the hours before revision $oldest are forgotten" \
	prunes limit "$HUFFCTL" history forget --mount "$MNT" --before "$oldest"
check "the later trees are the same" \
	has_trees "$WORK"/past/[0-9][0-9] "$WORK/past/before-changes"
check "the history is turned off" \
	prunes eval 'stop_node_of 1 && starts --history-retention 0'
check "the point is the same" has_trees "$WORK/past/before-changes"
check "the node stops" stop_node_of 1
check "the records are consistent" limit "$HUFFCTL" check --data-dir "$DATA"

finish
