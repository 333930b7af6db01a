#!/bin/sh
#
# Tests learners: they are full mounts that neither vote nor count for a quorum,
# and they stay learners until a user promotes them.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/docs_lib.sh"

need_fuse

# has_role I J ROLE: succeeds if node I shows that role for node J.
has_role() {
	holds "$WORK/m$1/.join/$(address_of "$2")/role" "$3"
}

# put I FILE VALUE: writes a file on node I.
put() {
	in_shell bash 'echo "$2" >"$1"' "$WORK/m$1/$2" "$3"
}

# is_visible I J: node J reads each value at once that node I has written.
is_visible() {
	for value in 1 2 3 4 5; do
		put "$1" key "$1.$value" && holds "$WORK/m$2/key" "$1.$value" ||
			return 1
	done
}

lock_excludes() {
	limit flock "$WORK/m$1/key" sh -c \
		'flock -n -E 77 "$1" true; [ $? = 77 ]' sh "$WORK/m$2/key"
}

# restart I [OPTION...]
restart() {
	stop_node_of "$1" && launch_node "$@" && node_serves "$1"
}

corrupt_database() {
	echo garbage >"$DATA/$(head -n 1 "$DATA/current")/CURRENT"
}

check "--learner needs --join" refuses 2 "--learner" --learner
check "--learner excludes --bootstrap" refuses 2 "--learner" \
	--learner --bootstrap --join "$(address_of 2)"

must "one voter starts" start_cluster 1
launch_node 4
check "an empty node starts" node_becomes 4 unjoined
select_node 1
check "the documented command adds it" run_documented "Change members by hand" 3
[ "$FAILED" = 0 ] || finish
check "its directory has both names" \
	holds "$WORK/m1/.join/learner@$(address_of 4)/role" learner
check "it is listed under its address" has_role 1 4 learner
check "it reads what the voter wrote" is_visible 1 4
check "the voter reads what it wrote" is_visible 4 1
check "its lock excludes the voter" lock_excludes 4 1
check "it is healthy" poll holds "$WORK/m4/.health" ok
check "the log counts it" \
	poll grep -q "voters=1 standbys=0 learners=1" "$WORK/n1.log"
check "it cannot lead" fails_with "Invalid argument" put 1 .leader n4
check "it stops" stop_node_of 4
check "the voter restarts and serves alone" restart 1
check "a learner that is down is not promoted" \
	fails_with "Host is down" put 1 .ctl/promote "$(address_of 4)"

must "a second voter joins" join_node 2
check "the second voter leads" put 1 .leader n2
launch_node 4
check "the learner returns" node_serves 4
check "the new leader keeps it a learner" has_role 2 4 learner
check "the other voter stops" stop_node_of 1
check "the leader steps down although the learner answers" \
	poll not node_is 2 leader
launch_node 1
check "the voter returns" node_serves 1

launch_node 3 --learner --join "$(address_of 1)"
check "a node joins with --learner" node_serves 3
check "as a learner" poll has_role 1 3 learner
check "it stops" stop_node_of 3
rm -r "$WORK/d3"
launch_node 3 --learner --join "$(address_of 1)"
check "without its data it joins again" node_serves 3
check "the learner that joined again reads current data" is_visible 2 3
check "it stops" stop_node_of 3
select_node 3
check "its database is corrupted" corrupt_database
launch_node 3
check "it repairs itself from a snapshot" poll grep -q repaired "$WORK/n3.log"
check "the repaired node is still a learner" poll has_role 3 3 learner
check "at the same cluster version" \
	is_same "$(status_field 1 cluster-version)" status_field 3 cluster-version
check "it stops" stop_node_of 3
mv "$WORK/d3" "$WORK/d5"
launch_node 5
check "it moves to another address as a learner" poll has_role 1 5 learner
check "it is removed" limit rmdir "$WORK/m1/.join/$(address_of 5)"
check "the learner knows of its removal" node_becomes 5 removed

select_node 4
check "the documented command promotes the first learner" \
	run_documented "Change a node's role"
check "it votes" has_role 4 4 voter
check "it cannot be promoted twice" fails_with "File exists" put 1 .ctl/promote n4
check "with the reason" limit grep "promote n4: .* a voter" "$WORK/m1/.error"
check "it restarts with --learner" restart 4 --learner --join "$(address_of 1)"
check "a voter that restarts with --learner can still lead" put 4 .leader n4
check "all stop" stop_cluster

finish
