#!/bin/sh
#
# Restarts nodes with their old data at a new address: a follower, the leader, a
# node under repair, and two nodes that swap ports. The other members must find
# each node and list its new address.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse
M1=$WORK/m1 M2=$WORK/m2 M3=$WORK/m3
A1=$(address_of 1) A2=$(address_of 2) A3=$(address_of 3)
B1=$(address_of 7) B3=$(address_of 9)

# move_node I ADDRESS: restarts node I at that address.
move_node() {
	stop_node_of "$1" || return 1
	launch_node "$1" --listen "$2" --join "$A1,$A2,$A3"
	node_serves "$1"
}

# lists I ADDRESS...: succeeds if node I lists exactly these members.
lists() {
	dir=$WORK/m$1/.join
	shift
	[ "$(limit ls "$dir" | sort)" = "$(printf '%s\n' "$@" | sort)" ]
}
all_list() {
	for i in 1 2 3; do
		poll lists "$i" "$@" || {
			ls "$WORK/m$i/.join"
			tail -n 5 "$WORK/n$i.log"
			return 1
		}
	done
}

must "three nodes start" start_cluster 3
check "a value is written" in_shell sh 'echo v1 >"$1/k"' "$M3"
check "the third moves" move_node 3 "$B3"
check "all list its new address" all_list "$A1" "$A2" "$B3"
check ".join has the new address" is voter limit cat "$M2/.join/$B3/role"
check ".join no longer has the old address" fails_with "No such file" \
	limit cat "$M2/.join/$A3/role"
check ".members has the new address" limit grep -q "\"$B3\"" "$M1/.members"
check "it has the earlier value" holds "$M3/k" v1
check "it accepts a write" in_shell sh 'echo v2 >"$1/k"' "$M3"
check "the write is visible on another node" holds "$M1/k" v2

# ---- The leader -------------------------------------------------------

check "all are connected" all_connected 1 2 3
check "leadership is transferred to n1" \
	in_shell bash 'echo n1 >"$1/.leader"' "$M2"
check "n1 leads" node_becomes 1 leader
check "it moves" move_node 1 "$B1"
check "all list its new address" all_list "$B1" "$A2" "$B3"
check "all are connected again" all_connected 1 2 3
check "leadership is transferred to n1 again" \
	in_shell bash 'echo n1 >"$1/.leader"' "$M2"
leader_is() {
	[ "$(limit cat "$1/.leader")" = "$2" ]
}
check ".leader has the new address" poll leader_is "$M3" "n1 $B1"
leads_from() {
	status_field "$1" leader | grep -q " $2\$"
}
check ".status has the new address" poll leads_from 2 "$B1"

# ---- Under repair -----------------------------------------------------

# A silent previous address makes the check for a clone last two seconds. The
# repair must not begin, or even end, before that.
moves_without_database() {
	stop_node_of 3 && echo corrupt >"$WORK/d3/db-1/CURRENT" || return 1
	python3 -c 'import socket, sys, time
with socket.create_server(("127.0.0.1", int(sys.argv[1]))):
    print("listening", flush=True)
    time.sleep(3600)' "${B3#*:}" >"$WORK/silent" &
	silent=$!
	track_pid "$silent"
	poll grep -q listening "$WORK/silent" || return 1
	launch_node 3 --listen "$(address_of 8)" --join "$B1,$A2"
	node_serves 3 && kill "$silent" && poll has_ended "$silent" &&
		poll grep -q ' repaired ' "$WORK/n3.log" &&
		is "repairing repaired" repair_events
}
repair_events() {
	grep -oE ' repair(ing|ed) ' "$WORK/n3.log" | xargs
}
check "a node with a corrupt database moves" moves_without_database
check "it has the value" holds "$M3/k" v2
check "all list its new address" all_list "$B1" "$A2" "$(address_of 8)"
check "it has saved its address" poll grep -qF "$(address_of 8)" "$WORK/d3/address"
check "it moves back" move_node 3 "$B3"
check "all list it as before" all_list "$B1" "$A2" "$B3"

# ---- The old addresses ------------------------------------------------

new_machine() {
	launch_node 4 --listen "$A3"
	node_becomes 4 unjoined
}
check "a new node starts at an old address" new_machine
check "it can join" limit mkdir "$M2/.join/$A3"
check "it votes" is voter limit cat "$M1/.join/$A3/role"
check "it is removed by that address" limit rmdir "$M3/.join/$A3"
check "it reports its removal" node_becomes 4 removed
check "it stops" stop_node_of 4

# ---- Two nodes swap addresses -----------------------------------------

swap() {
	stop_node_of 2 && stop_node_of 3 || return 1
	launch_node 2 --listen "$B3" --join "$B1,$A2,$B3"
	launch_node 3 --listen "$A2" --join "$B1,$A2,$B3"
	node_serves 2 && node_serves 3
}
check "two swap their addresses" swap
is_at() {
	[ "$(limit python3 -c 'import json, sys
print(*sorted(m["name"] + " " + m["address"] for m in json.load(sys.stdin)))' \
		<"$WORK/m$1/.members")" = "n1 $B1 n2 $B3 n3 $A2" ]
}
for i in 1 2 3; do
	check "n$i has the address of each member" poll is_at "$i"
done
check "a member is removed by its new address" limit rmdir "$M1/.join/$A2"
check "the right member is removed" node_becomes 3 removed
check "the others accept writes" in_shell sh 'echo v3 >"$1/k"' "$M2"
check "all stop" stop_cluster

finish
