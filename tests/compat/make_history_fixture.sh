#!/bin/sh
#
# Writes the fixture that tests/integration/upgrades/released_history.sh opens. Run
# it once for each release since 0.5.0, as root, with that release's programs.
# Never regenerate an existing fixture. The archive holds:
#
#   data       the data directory of a cluster's only member
#   past/NAME  the tree that the daemon showed as .rev/NAME
#   names      the names in .rev: two named points, and hourly ones
#   log        the output of huffctl log --json
#   time       when the daemon was killed, in seconds since the epoch
#
# Usage: HUFFLERAFT=DAEMON HUFFCTL=TOOL TOOLS=build/tests/tools \
#            tests/integration/lib/isolated.sh \
#            tests/compat/make_history_fixture.sh tests/compat/RELEASE_history.tar.xz

. "$(dirname "$0")/../integration/lib/lib.sh"
. "$(dirname "$0")/../integration/lib/fixed_clock_lib.sh"

TREE=$(dirname "$0")/tree.py
NOW=$(date +%s)
export TZ=UTC

# Remembers the current revision as one whose tree is to be listed.
mark() {
	: >"$WORK/past/$(cat "$MNT/.revision")"
}

is_thinned() {
	[ "$(status_of history-bytes)" -le 1048576 ]
}

# Only hourly points and a named one remain of these hours.
write_thinned_hours() {
	set_clock $((NOW - 3 * 3600))
	start_node --history-bytes 1MiB && "$TREE" create "$MNT/old" || return 1
	set_clock $((NOW - 2 * 3600))
	echo first >"$MNT/key" && mkdir "$MNT/.rev/early" &&
		echo second >"$MNT/key" || return 1
	set_clock $((NOW - 3600))
	for i in $(seq 40); do
		yes "$i" | dd of="$MNT/busy" bs=40000 count=1 iflag=fullblock
	done
	poll is_thinned && stop_node
}

# Release 0.5.0 does not keep the contents of `large`.
write_flushed_changes() {
	set_clock "$NOW"
	start_node && seq 9000 >"$MNT/blocks" && echo start >"$MNT/large" &&
		truncate -s 17M "$MNT/large" && echo end >>"$MNT/large" && mark &&
		echo third >"$MNT/key" && mark &&
		mkdir "$MNT/.rev/before-changes" &&
		"$TREE" change "$MNT/old" && mark &&
		rm "$MNT/large" "$MNT/blocks" && mark &&
		stop_node && start_node # That deletes the orphan inodes.
}

# A killed daemon has not flushed these.
write_logged_changes() {
	echo fourth >"$MNT/new" && mv "$MNT/new" "$MNT/key" && mark &&
		setfattr -n user.note -v 1 "$MNT/key" && mark &&
		rm -r "$MNT/old/moved" "$MNT/busy" && mark
}

list_history() {
	ls "$MNT/.rev" >"$WORK/names" || return 1
	for name in $(cat "$WORK/names" && ls "$WORK/past"); do
		"$TREE" list "$MNT/.rev/$name" >"$WORK/past/$name" || return 1
	done
	"$HUFFCTL" log --json "$MNT" >"$WORK/log" && date +%s >"$WORK/time"
}

create_archive() {
	XZ_OPT=--lzma2=dict=48MiB tar -cJf "$1" -C "$WORK" --numeric-owner --sparse \
		--exclude ballast --exclude 'LOG*' --exclude 'spare*' \
		data past names log time
}

mkdir "$WORK/past"
check "three hours are written and thinned" write_thinned_hours
check "changes are written to the database" write_flushed_changes
check "changes are written to the Raft log" write_logged_changes
check "the history is listed" list_history
check "the node is killed" kill_node
check "the archive is created" create_archive "${1:?an archive}"

finish
