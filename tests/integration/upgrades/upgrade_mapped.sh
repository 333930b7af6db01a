#!/bin/sh
#
# Upgrades a cluster of a release by reloads while LMDB writes on one node. The
# writer must lose nothing, and must have the database to itself afterwards.
#
# Usage: upgrade_mapped.sh RELEASE
#
# The release is built below $RELEASES.

# shellcheck disable=SC2016 # The inner shell expands its script.
. "$(dirname "$0")/../lib/lib.sh"
need_fuse
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/release_lib.sh"
. "$(dirname "$0")/../lib/keeper_lib.sh"

/usr/bin/python3 -c 'import lmdb' 2>/dev/null || skip_all "this needs python3-lmdb"
select_release "${1:?a release}"
NODE_OPTIONS="$RELAXED_OPTIONS --keep-mount --request-timeout 10s"
WRITER=$(dirname "$0")/lmdb_writer.py

commits_go_on() {
	job_says writer "^0*$(($(wc -l <"$WORK/writer.out") + 20))$"
}

must "the release is built" build_release
install_program "$OLD"
must "three nodes of the release start" start_cluster 3
can_map "$WORK/m1" || skip_all "this kernel has no shared mappings with direct I/O"
CALL_LIMIT=$TEST_TIMEOUT in_background writer 'exec "$@"' "$WRITER" "$WORK/m2/db" "$WORK/stop"
must "LMDB writes on node 2" commits_go_on

install_program "$BUILT"
for i in 3 2 1; do
	check "node $i reloads" reload "$(pid_of "$i")"
	check "LMDB writes after the reload of node $i" commits_go_on
done
check "the upgrade is finished" poll ctl_on 1 upgrade finish
check "node 2 claims LMDB's lock file" poll limit grep -q '"mapping"' "$WORK/m3/.locks"
check "another node cannot open the database" \
	fails_with "Text file busy" limit "$WRITER" "$WORK/m3/db"
check "LMDB still writes" commits_go_on
: >"$WORK/stop"
check "the writer ends without an error" job_ends writer 0
check "another node then finds every commit" \
	is "$(cat "$WORK/writer.out")" limit "$WRITER" "$WORK/m3/db"

check "the nodes stop" stop_cluster
finish
