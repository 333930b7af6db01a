#!/bin/sh
#
# Finishes an upgrade with huffctl, and then manages a learner.
#
# Usage: huffctl_upgrade.sh RELEASE [program]
#
# The cluster begins with the data that the release wrote. With "program", the
# release is built below $RELEASES, and huffctl first manages its daemons.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/release_lib.sh"

need_fuse
[ "$(id -u)" = 0 ] || skip_all "only root can unpack the fixture"
select_release "${1:?a release}"

status_shows() {
	ctl_on 1 status >"$WORK/status" && cat "$WORK/status" &&
		grep -qE -- "$1" "$WORK/status"
}

# add I [OPTION]: starts an empty node and adds it.
add() {
	launch_node "$1" && node_becomes "$1" unjoined &&
		ctl_on 1 member add "$(address_of "$1")" ${2:+"$2"}
}

restart() {
	stop_node_of "$1" && launch_node "$1" && all_connected 1 2
}

if [ "${2:-}" = program ]; then
	must "the release is built" build_release
	HUFFLERAFT=$OLD
	must "an old cluster starts" start_cluster 1
	check "member add" eval 'add 2 && add 3'
	check "member remove" ctl_on 1 member remove n3
	check "n3 stops" eval 'stop_node_of 3 && rm -r "$WORK/d3"'
	check "leader" poll ctl_on 1 leader n2
	check "doctor" exits_with 1 "2 of 2 voters" ctl_on 1 doctor
	check "the daemon's reason" exits_with 1 ": connection refused" \
		ctl_on 1 member add "$(address_of 9)"
	check "status" poll status_shows "^n2 .* leader +0 +$RELEASE +ok"
	check "finishing keeps the release's version" \
		is "the cluster is at version $RELEASE_VERSION" ctl_on 1 upgrade finish
	HUFFLERAFT=$NEW
	check "n1 is upgraded" restart 1
	check "status shows the old member's release" poll status_shows "^n2 .* $RELEASE +ok"
	finish_unless_older
	check "status names the old member" poll status_shows "waits for n2 \(old\)"
	check "n1 leads" poll ctl_on 1 leader n1
	check "the upgrade is refused" exits_with 5 "n2 runs an older release" \
		ctl_on 1 upgrade finish
	check "n2 is upgraded" restart 2
else
	must "released data opens" start_released_node
	check "n2 joins" add 2
	finish_unless_older
fi

check "status reminds" poll status_shows 'Run "huffctl upgrade finish"'
check "doctor reminds of upgrade finish" exits_with 1 "huffctl upgrade finish" ctl_on 1 doctor
check "n3 joins" add 3
check "n3 stops" stop_node_of 3
check "status names it" poll status_shows "waits for n3 \(unreachable\)"
check "the upgrade is refused" exits_with 75 "n3 is not connected" \
	ctl_on 1 upgrade finish
check "n3 is removed" eval 'ctl_on 1 member remove n3 && rm -r "$WORK/d3"'
check "upgrade finish" is "the cluster is at version $NEWEST" ctl_on 1 upgrade finish
check "status shows the version" status_shows "cluster version $NEWEST\$"
check "without a reminder" not grep "^Upgrade" "$WORK/status"
check "finishing again succeeds" ctl_on 1 upgrade finish

check "member add --learner" exits_with 0 "is now a learner" add 3 --learner
check "its row" poll status_shows "^n3 .* learner +0 .* ok$"
check "it cannot lead" exits_with 1 "only a voter can lead" ctl_on 1 leader n3
check "a voter cannot be promoted" exits_with 1 "a voter already" \
	ctl_on 1 member promote n2
check "member promote" is "n3 is now a voter" ctl_on 1 member promote n3
check "it votes" poll status_shows "3 of 3 voters"
check "doctor is content" poll \
	exits_with 0 "the cluster is at version $NEWEST" ctl_on 1 doctor
check "all stop" stop_cluster

finish
