#!/bin/sh
#
# Checks that a snapshot carries files and locks. A node with a corrupt database needs
# one at once. catchup.sh writes enough for a lagging node to need one.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse

must "three nodes start" start_cluster 3
must "two keys are written" in_shell sh 'cd "$1" && echo old >key && echo old >gone' "$WORK/m3"
must "node 3 is killed" kill_node_of 3
must "its database is damaged" truncate -s 3 "$WORK"/d3/db-*/CURRENT
must "the keys change" in_shell sh 'cd "$1" && echo new >key && rm gone' "$WORK/m1"

exec 5<"$WORK/m1/key"
must "node 1 takes a lock" limit flock 5
launch_node 3 5<&-
check "node 3 installs a snapshot" poll grep 'checkpoint-installed.*result="done"' "$WORK/n3.log"
must "node 3 serves" node_serves 3
check "node 3 has the new value" holds "$WORK/m3/key" new
check "node 3 lacks the removed key" fails_with "No such file" limit cat "$WORK/m3/gone"
check "node 3 cannot take the lock" eval 'limit flock -n -E 9 "$WORK/m3/key" true; [ $? = 9 ]'
must "node 1 releases the lock" limit flock -u 5
exec 5<&-
check "node 3 gets the released lock" limit flock "$WORK/m3/key" true
check "the nodes stop" stop_cluster
finish
