#!/bin/sh
#
# Opens a data directory that a released version wrote, and checks that nothing
# is lost: every kind of file, extended attributes, hard links, and changes that
# were only in the log when the daemon was killed. tests/compat/make_fixture.sh
# describes the contents. Then restores tests/compat/backup_1.xz, a backup of the
# same tree in the first backup format, which release 0.2.0 wrote.
#
# Usage: released_data.sh COMMIT

# shellcheck source=tests/integration/lib/lib.sh
. "$(dirname "$0")/../lib/lib.sh"

need_fuse
[ "$(id -u)" = 0 ] || skip_all "only root can read all files of the fixture"
COMPAT=$(dirname "$0")/../../compat

ctl() {
	limit "$HUFFCTL" "$1" --data-dir "$DATA"
}

has_released_tree() {
	limit "$COMPAT/tree.py" list "$MNT" >"$WORK/found" &&
		diff "$WORK/listing" "$WORK/found"
}

# "check" reads the database alone, "verify" reports the log too.
log_is_ahead_of_database() {
	in_database=$(ctl check | sed -n 's/.*: entry \([0-9]*\),.*/\1/p')
	in_log=$(ctl verify | sed -n 's/.*log: entries [0-9]* to \([0-9]*\).*/\1/p')
	[ "$in_log" -gt $((in_database + 20)) ]
}

check "the fixture is unpacked" tar -xf "$COMPAT/${1:?a commit}.tar.xz" -C "$WORK"
check "huffctl verifies it" ctl verify
check "its log has changes that its database lacks" log_is_ahead_of_database
check "the node starts" start_node
check "the tree is the one that the release showed" has_released_tree
check "the node restarts" restart_node
check "the tree is still the same" has_released_tree
check "the killed daemon's lock is free" limit flock "$MNT/flushed/empty" true
check "old files can be changed" limit "$COMPAT/tree.py" change "$MNT/logged"
check "new files can be created" limit "$COMPAT/tree.py" create "$MNT/new"
check "the node stops" stop_node
check "huffctl verifies the result" ctl verify
check "the records are consistent" ctl check

rm -r "$DATA"
xz -dc "$COMPAT/backup_1.xz" >"$WORK/backup"
check "an old backup is restored" \
	limit "$HUFFCTL" snapshot restore "$WORK/backup" --data-dir "$DATA"
check "the node starts on it" start_node
check "it has the same tree" has_released_tree
check "the node stops" stop_node

finish
