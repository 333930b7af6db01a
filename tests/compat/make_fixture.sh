#!/bin/sh
#
# Writes the fixture that tests/integration/upgrades/released_data.sh opens. Run it
# once for each release, as root, with that release's programs. Never regenerate
# an existing fixture. The archive holds:
#
#   data     the data directory of a cluster's only voter, with a stored setting
#            (since 0.6.0) and a stored mode (since 0.7.0)
#   listing  its tree, as the daemon showed it
#   learner  the data directory of a learner of that cluster (since 0.2.0)
#   backup   a backup of the tree (since 0.2.0)
#
# Usage: HUFFLERAFT=DAEMON HUFFCTL=TOOL TOOLS=- tests/integration/lib/isolated.sh \
#            tests/compat/make_fixture.sh tests/compat/RELEASE.tar.xz

. "$(dirname "$0")/../integration/lib/lib.sh"
. "$(dirname "$0")/../integration/lib/cluster_lib.sh"

TREE=$(dirname "$0")/tree.py
TOP=$WORK/m1
# The members dial their stored addresses. No test listens on ports 1 and 2.
BASE_PORT=0

fill_databases() {
	start_cluster 1 && launch_node 2 --learner --join "$(address_of 1)" &&
		node_serves 2 && "$TREE" create "$TOP/flushed" &&
		"$HUFFCTL" config set quota-bytes 20G --mount "$TOP" &&
		"$HUFFCTL" config set read-mode lease --mount "$TOP" &&
		"$TREE" label "$TOP/flushed" && node_serves 2 && stop_cluster
}

# A killed daemon has not flushed its database, so these changes exist only in
# the log. They include a held lock and an orphan inode.
fill_logs() {
	launch_node 1 && launch_node 2 && node_serves 1 &&
		"$TREE" change "$TOP/flushed" && "$TREE" create "$TOP/logged" &&
		"$TREE" label "$TOP/logged" &&
		exec 8<"$TOP/flushed/empty" 9<>"$TOP/orphan" &&
		flock 8 && echo orphan >&9 && rm "$TOP/orphan" &&
		"$TREE" list "$TOP" >"$WORK/listing" &&
		cp "$TOP/.snapshot" "$WORK/backup" &&
		node_serves 2 && kill_node_of 2 && kill_node_of 1
}

create_archive() {
	mv "$WORK/d1" "$WORK/data" && mv "$WORK/d2" "$WORK/learner" &&
		XZ_OPT=--lzma2=dict=48MiB tar -cJf "$1" -C "$WORK" --numeric-owner \
			--exclude ballast --exclude 'LOG*' data learner backup listing
}

check "a tree is written to the databases" fill_databases
check "changes are written to the logs" fill_logs
check "the archive is created" create_archive "${1:?an archive}"

finish
