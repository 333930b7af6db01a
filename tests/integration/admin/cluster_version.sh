#!/bin/sh
#
# Grows a cluster from a data directory that a release wrote, and finishes its
# upgrade. upgrade.sh does that with the release's program among the members.
#
# Usage: cluster_version.sh COMMIT

# shellcheck source=tests/integration/lib/lib.sh
. "$(dirname "$0")/../lib/lib.sh"
# shellcheck source=tests/integration/lib/cluster_lib.sh
. "$(dirname "$0")/../lib/cluster_lib.sh"
# shellcheck source=tests/integration/lib/docs_lib.sh
. "$(dirname "$0")/../lib/docs_lib.sh"

need_fuse
[ "$(id -u)" = 0 ] || skip_all "only root can read all files of the fixture"
COMPAT=$(dirname "$0")/../../compat

# has_version I VERSION: checks node I's status and its identity file.
has_version() {
	[ "$(status_field "$1" cluster-version | cut -d ' ' -f 1)" = "$2" ] &&
		grep -qx "format = $2" "$WORK/d$1/identity"
}

reminds() {
	status_field "$1" cluster-version | grep -q 'upgrade finish'
}

request_upgrade() {
	in_shell bash 'echo "$2" >"$1/.ctl/upgrade"' "$WORK/m$1" "$2"
}

explains() {
	limit grep "$2" "$WORK/m$1/.error"
}

has_released_tree() {
	limit "$COMPAT/tree.py" list "$WORK/m$1" >"$WORK/found" &&
		diff "$WORK/listing" "$WORK/found"
}

start_released_node() {
	tar -xf "$COMPAT/$1.tar.xz" -C "$WORK" && mv "$WORK/data" "$WORK/d1" &&
		launch_node 1 --bootstrap && node_serves 1 &&
		poll test -d "$WORK/m1/.join/$(address_of 1)"
}

check "released data opens" start_released_node "${1:?a commit}"
check "n2 joins" join_node 2
check "n3 joins" join_node 3
[ "$FAILED" = 0 ] || finish
check "all are connected" all_connected 1 2 3
for i in 1 2 3; do
	check "n$i is at version 1" has_version "$i" 1
done
check "the status reminds of the upgrade" poll reminds 2
check "the node is healthy all the same" poll holds "$WORK/m2/.health" ok

check "a learner is refused" fails_with "not supported" \
	limit mkdir "$WORK/m2/.join/learner@$(address_of 4)"
check "with the reason" explains 2 "learners need cluster version 2"
launch_node 4 --learner --join "$(address_of 2)"
check "a node with --learner logs the reason" \
	poll grep -q "learners need cluster version 2" "$WORK/n4.log"
check "and stops" stop_node_of 4

check "an unknown request is refused" \
	fails_with "Invalid argument" request_upgrade 2 start
check "n3 stops" stop_node_of 3
check "the status no longer reminds" poll not reminds 2
check "the upgrade needs all members" \
	fails_with "Host is down" request_upgrade 2 finish
check "and names the missing one" explains 2 "n3 is not connected"
launch_node 3
check "n3 returns" all_connected 1 2 3
check "the version is still 1" has_version 1 1

select_node 2
check "the documented commands finish the upgrade" \
	run_documented "Finish the upgrade"
for i in 1 2 3; do
	check "n$i is at version 2" poll has_version "$i" 2
done
check "the reminder is gone" not reminds 2
check "finishing again succeeds" request_upgrade 3 finish
launch_node 4 --learner --join "$(address_of 2)"
check "the learner joins now" node_serves 4
check "and saves the version" poll has_version 4 2
check "it has the released tree" has_released_tree 4
check "all stop" stop_cluster
check "the records are consistent" limit "$HUFFCTL" check --data-dir "$WORK/d1"

# Without the others, the node cannot learn the version again.
rm -r "$WORK"/d3/db-*
launch_node 3 --request-timeout 500ms --election-timeout 500ms \
	--heartbeat-interval 50ms
check "the version outlasts the database" poll_while_running 3 has_version 3 2
check "n3 stops" stop_node_of 3

launch_node 5 --bootstrap
check "a new cluster serves" node_serves 5
check "at the newest version" has_version 5 2
check "it stops" stop_node_of 5

finish
