#!/bin/sh
#
# Opens a data directory that a released version wrote, and checks that nothing
# is lost: every kind of file, extended attributes, hard links, and changes that
# were only in the log when the daemon was killed. tests/compat/make_fixture.sh
# describes the contents. Then exports and restores a backup of the same tree.
#
# Usage: released_data.sh RELEASE

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/release_lib.sh"
. "$(dirname "$0")/../lib/upgrade_events_lib.sh"

need_fuse
[ "$(id -u)" = 0 ] || skip_all "only root can read all files of the fixture"
select_release "${1:?a release}"

# "check" reads the database alone, "verify" reports the log too.
log_is_ahead_of_database() {
	in_database=$(ctl check --data-dir "$DATA" | sed -n 's/.*: entry \([0-9]*\),.*/\1/p')
	in_log=$(ctl verify --data-dir "$DATA" | sed -n 's/.*log: entries [0-9]* to \([0-9]*\).*/\1/p')
	[ "$in_log" -gt $((in_database + 20)) ]
}

# Prints a listing without its root.
comparable() {
	without_inodes "$1" | sed 1d
}

has_stale_tree() {
	limit "$COMPAT/tree.py" list "$MNT/.stale" >"$WORK/found" &&
		is "$(comparable "$WORK/listing")" comparable "$WORK/found"
}

# Only the applied file tells the learner that its log's entries are committed.
check_learner_alone() {
	select_node 5
	check "huffctl verifies the learner's data" ctl verify --data-dir "$DATA"
	check "its database is behind too" log_is_ahead_of_database
	launch_node 5 --request-timeout 500ms --election-timeout 500ms \
		--heartbeat-interval 50ms
	check "the learner starts alone" poll_while_running 5 test -e "$MNT/.status"
	check "it shows the whole tree without a leader" has_stale_tree
	check "it stops" stop_node_of 5
}

check_learner_follows() {
	launch_node 5 --join "$(address_of 1)"
	check "the learner finds the voter" node_serves 5
	check "it has the same tree" has_listed_tree "$MNT"
	check "the learner follows the cluster version" poll has_served_version 5
	check "the learner keeps its role" \
		limit grep -q '"role": *"learner"' "$MNT/.members"
	check "it stops" stop_node_of 5
	select_node 1
}

exports_backup() {
	mkdir "$WORK/files" &&
		limit "$HUFFCTL" snapshot export "$WORK/backup" >"$WORK/tar" &&
		tar -xf "$WORK/tar" -C "$WORK/files"
}

checksums() {
	(cd "$1" && limit find ./* -type f -exec cksum {} + | sort)
}

starts() {
	launch_node 1 --bootstrap && node_serves 1
}

has_stored_settings() {
	poll is $((20 << 30)) status_field 1 quota-bytes || return 1
	! release_has 7 || poll limit grep '^read-mode: lease' "$MNT/.status"
}

must "the fixture is unpacked" unpack_fixture
! release_has 2 || check_learner_alone
select_node 1
check "huffctl verifies it" ctl verify --data-dir "$DATA"
check "its log has changes that its database lacks" log_is_ahead_of_database
must "the node starts" starts
check "at a cluster version that it serves" poll has_served_version 1
check "the tree is the one that the release showed" has_listed_tree "$MNT"
check "the node restarts" eval 'stop_node_of 1 && starts'
check "the tree is still the same" has_listed_tree "$MNT"
! release_has 2 || check_learner_follows
check "the killed daemon's lock is free" limit flock "$MNT/flushed/empty" true
! release_has 6 || check "the stored settings apply" has_stored_settings
check_old_files logged 1
check "old files can be changed" limit "$COMPAT/tree.py" change "$MNT/logged"
check "new files can be created" limit "$COMPAT/tree.py" create "$MNT/new"
check "the node stops" stop_node_of 1
check "huffctl verifies the result" ctl verify --data-dir "$DATA"
check "the records are consistent" ctl check --data-dir "$DATA"

rm -r "$DATA"
# Release 0.1.0 has no backups, so 0.2.0 wrote one of that release's fixture.
release_has 2 || xz -dc "$COMPAT/backup_1.xz" >"$WORK/backup"
check "an old backup is exported" exports_backup
check "an old backup is restored" \
	limit "$HUFFCTL" snapshot restore "$WORK/backup" --data-dir "$DATA"
check "the node starts on it" starts
check "it has the same tree" has_listed_tree "$MNT"
check "the export has the same files" is_same "$(checksums "$MNT")" checksums "$WORK/files"
check "the restored node is at a cluster version that it serves" poll has_served_version 1
! release_has 6 || check "the backup's stored settings apply" has_stored_settings
check_old_files flushed 1
check "the node stops" stop_node_of 1
check "the records are consistent" ctl check --data-dir "$DATA"

finish
