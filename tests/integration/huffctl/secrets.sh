#!/bin/sh
#
# Checks that root's changes of modes and owners show an account no secret, and that
# harmless ones disturb no program. exposure.py has the cases.
#
# Usage: secrets.sh [OPTION...]     the options are for the node

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/deploy_lib.sh"

# try SCENARIO COMMAND
try() {
	limit python3 -B "$(dirname "$0")/exposure.py" "$WORK/m1" "$WORK/local" "$@"
}

must "a node starts" start_cluster 1 "$@"
for command in import revert undo; do
	check "$command replaces an open file only to keep its holder out" try open_files "$command"
done
for command in revert undo; do
	check "$command replaces an account's file that has root's contents" try equal_substitute "$command"
	check "$command of the same inode reaches an open database" try open_database "$command"
done
check "100 keys that stay readable change atomically, and keep their TTL" try many_keys import
for command in import revert undo deploy; do
	check "$command closes a directory first, opens it last, and never refuses its service" try directories "$command"
done
must "the node stops" stop_cluster
finish
