#!/bin/sh
#
# Checks that nodes without credentials connect only to their own user's, and that a reload
# is refused if that rule would split a running cluster.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse
[ "$(id -u)" = 0 ] || skip_all "another account needs root"

chmod 755 "$WORK"
cp "$HUFFLERAFT" "$WORK/huffleraft" # The account may not be able to read the build.
HUFFLERAFT=$WORK/huffleraft
PREFIX=

# Node 3 is the account's witness.
prefix_of() {
	[ "$1" = 3 ] && echo setpriv --reuid 65534 --regid 65534 --clear-groups || echo "$PREFIX"
}

# launch_witness [OPTION...]
launch_witness() {
	select_node 3
	install -d -o 65534 -m 700 "$DATA"
	# shellcheck disable=SC2086 # Lists of words.
	$NODE_PREFIX "$HUFFLERAFT" -f --witness --name n3 --data-dir "$DATA" --listen "$ADDRESS" \
		$NODE_OPTIONS "$@" >>"$NODE_LOG" 2>&1 &
	echo "$!" >"$WORK/n3.pid"
	track_pid "$!"
}

add_witness() {
	limit mkdir "$WORK/m1/.join/$(address_of 3)"
}

members() {
	limit grep -c '"id"' "$WORK/m1/.members"
}

# start_anew N SETTING: starts a cluster of root's nodes with that configuration.
start_anew() {
	stop_any_nodes && rm -rf "$WORK"/d? && clear_logs "$WORK"/n?.log && echo "$2" >"$WORK/conf" &&
		start_cluster "$1" --keep-mount --config "$WORK/conf"
}

# refuses_reload TEXT: expects that node 1 cannot drop the setting insecure, and serves on.
refuses_reload() {
	: >"$WORK/conf" && fails_with "not reloaded: .*$1.*insecure" ctl_on 1 reload &&
		in_shell sh 'echo value >"$1"' "$WORK/m1/key"
}

must "two nodes of root start" start_anew 2 ""
check "a cluster of one user reloads" ctl_on 2 reload
launch_witness --insecure --join "$(address_of 1)"
check "root's node refuses the account's request to join" poll_while_running 3 has_logged join-failed 3
check "root's node logs why" has_logged "runs as another user" 1
check "root's node refuses to add the account's node" fails_with "Key was rejected" add_witness
check "the account's node has not joined" is 2 members

must "a node starts that admits everybody" start_anew 1 "insecure = true"
launch_witness
check "the account's node refuses root's invitation" poll fails_with "Key was rejected" add_witness
must "the account's node stops" stop_node_of 3
must "the list of members is saved" poll cp "$WORK/d1/members" "$WORK/members"
launch_witness --insecure
check "nodes with insecure admit another user" poll add_witness
must "the new list is saved" poll grep -F "$(address_of 3)" "$WORK/d1/members"
check "a reload that would cut off another user is refused" refuses_reload "different users; remove any"
cp "$WORK/members" "$WORK/d1/members"
check "that reload is refused while the saved list lags" refuses_reload "different users"
echo "insecure = true" >"$WORK/conf"
check "the reload works with the remedy" ctl_on 1 reload

# ---- User namespaces, which show every other account as 65534

# in_namespace ACCOUNT ID I [OPTION...]: starts the account's witness I, as that ID of a user namespace.
in_namespace() {
	account=$1 inner=$2
	select_node "$3"
	name=n$3
	shift 3
	install -d -o "$account" -m 700 "$DATA"
	# shellcheck disable=SC2086 # A list of words.
	setpriv --reuid "$account" --regid "$account" --clear-groups unshare --map-user="$inner" \
		"$HUFFLERAFT" -f --witness --name "$name" --data-dir "$DATA" --listen "$ADDRESS" --keep-mount \
		--config "$WORK/conf" $NODE_OPTIONS "$@" >>"$NODE_LOG" 2>&1 &
	echo "$!" >"$WORK/$name.pid"
	track_pid "$!"
}

# meet ID ACCOUNT SETTING: a node of that account calls one of account 1001. Both run as that ID.
meet() {
	stop_any_nodes && rm -rf "$WORK"/d? && clear_logs "$WORK"/n?.log && echo "$3" >"$WORK/conf" &&
		in_namespace 1001 "$1" 1 --bootstrap && in_namespace "$2" "$1" 2 --join "$(address_of 1)" &&
		poll has_logged 'member-operation.*done\|runs as another user' 1 2
}

if as_nobody unshare --user true 2>/dev/null; then
	must "two accounts' nodes meet as 65534" meet 65534 1002 ""
	check "a node that runs as 65534 in a user namespace refuses another account" not has_logged member-operation 1
	must "one account's nodes meet as 1000" meet 1000 1001 ""
	check "nodes of one account connect as any other ID" has_logged 'member-operation.*done' 1
	must "one account's nodes meet as 65534, with insecure" meet 65534 1001 "insecure = true"
	: >"$WORK/conf"
	check "a reload that would cut off a member that runs as 65534 is refused" \
		fails_with "not reloaded: .*user namespace.*insecure" ctl reload "$(pid_of 1)"
else
	skip "a node that runs as 65534 in a user namespace refuses another account" "no user namespaces"
fi

PREFIX="python3 $(dirname "$0")/../lib/without_netlink.py"
must "a node starts without netlink" start_anew 1 ""
check "a single node reloads without netlink" ctl_on 1 reload
must "two nodes start without netlink" start_anew 2 "insecure = true"
check "a reload that needs netlink is refused without it" refuses_reload sock_diag
check "the nodes stop" stop_cluster

finish
