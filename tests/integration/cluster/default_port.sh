#!/bin/sh
#
# Builds and changes a cluster without ever naming a port.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse
[ "$(id -u)" = 0 ] || skip_all "only root has a network of its own"

JOIN=$WORK/m1/.join

launch_node 1 --listen 127.0.0.1 --metrics-listen 127.0.0.1 --bootstrap
must "the first node starts" node_serves 1
check "its HTTP server has a port of its own" \
	poll limit "$HUFFLERAFT" --check-ready --metrics-listen 127.0.0.1:8742
launch_node 2 --listen 127.0.0.2 --join 127.0.0.1
check "a node joins" poll is 2 status_field 1 voters
launch_node 3 --listen ::1
launch_node 4 --listen 127.0.0.4
check "two more start" eval 'node_becomes 3 unjoined && node_becomes 4 unjoined'

check "mkdir adds a learner" limit mkdir "$JOIN/learner@::1"
check "a second mkdir of the learner fails with EEXIST" fails_with "exists" limit mkdir "$JOIN/[::1]"
check "a control file finds it" in_shell sh 'echo ::1 >"$1"' "$WORK/m1/.ctl/promote"
check "huffctl adds a node" is "127.0.0.4:8740 is now a voter" ctl_on 1 member add 127.0.0.4
check "the members are listed with their ports" is "127.0.0.1:8740
127.0.0.2:8740
127.0.0.4:8740
[::1]:8740" limit ls "$JOIN"
check "huffctl removes one" is "n4 was removed" ctl_on 1 member remove 127.0.0.4
check "rmdir removes a member without its port" limit rmdir "$JOIN/::1"
check "two remain" is "127.0.0.1:8740
127.0.0.2:8740" limit ls "$JOIN"
check "all stop" stop_cluster

finish
