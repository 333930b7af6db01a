#!/bin/sh
#
# Writes the fixture that tests/integration/admin/released_data.sh opens: a data
# directory, and a listing of its tree made through the daemon that wrote it.
# Run it once for each release, with that release's daemon. Never regenerate an
# existing fixture.
#
# Usage: HUFFLERAFT=DAEMON TOOLS=- tests/integration/lib/isolated.sh \
#            tests/compat/make_fixture.sh tests/compat/COMMIT.tar.xz

# shellcheck source=tests/integration/lib/lib.sh
. "$(dirname "$0")/../integration/lib/lib.sh"

TREE=$(dirname "$0")/tree.py

fill_database() {
	start_node && "$TREE" create "$MNT/flushed" && stop_node
}

# A killed daemon has not flushed its database, so these changes exist only in
# the log. They include a held lock and an orphan inode.
fill_log() {
	start_node && "$TREE" change "$MNT/flushed" &&
		"$TREE" create "$MNT/logged" &&
		exec 8<"$MNT/flushed/empty" 9<>"$MNT/orphan" &&
		flock 8 && echo orphan >&9 && rm "$MNT/orphan" &&
		"$TREE" list "$MNT" >"$WORK/listing" && kill_node
}

check "a tree is written to the database" fill_database
check "changes are written to the log" fill_log
check "the archive is created" \
	tar -cJf "${1:?an archive}" -C "$WORK" --numeric-owner \
	--exclude ballast --exclude 'LOG*' data listing

finish
