#!/bin/sh
#
# Tests the attributes user.huffleraft.* and expiring files on two nodes, one of
# them with -o cache. faults/expiry_faults.sh tests when files expire.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/expiry_lib.sh"

# grows FILE NAME COMMAND...: expects the command to raise the attribute.
grows() {
	file=$1 name=$2
	shift 2
	before=$(attribute "$file" "$name") && "$@" &&
		[ "$(attribute "$file" "$name")" -gt "$before" ]
}

explained() {
	limit grep "$1" "$M1/.error"
}

must "a node starts" start_cluster 1
must "an empty file gets a TTL" in_shell sh \
	'touch "$1" && setfattr -n user.huffleraft.ttl -v 50ms "$1"' "$M1/alone"
must "it expires in a cluster of one" poll is_gone "$M1/alone"
must "a node with -o cache joins" join_node 2 -o cache=600
chmod 711 "$WORK"
limit chmod 777 "$M2" # A remote change would reach the cache only later.

# ---- Computed attributes ----------------------------------------------

check "a user writes a file" as_nobody sh -c 'echo 1 >"$0"' "$M2/a"
check "mod_by names the node and the user" \
	is "node=n2 uid=65534" attribute "$M1/a" mod_by
check "the user creates an empty file" as_nobody sh -c ': >"$0"' "$M1/empty"
check "mod_by names the user of the deferred create" \
	is "node=n1 uid=65534" attribute "$M2/empty" mod_by
check "rev is the tree's revision" \
	is "$(limit cat "$M1/.revision")" attribute "$M2/empty" rev
check "a write raises it at once on the caching node" \
	grows "$M2/a" rev in_shell sh 'echo 2 >"$1"' "$M1/a"
check "it is readable under .stale" \
	is "$(attribute "$M1/a" rev)" attribute "$M1/.stale/a" rev
check "a lock raises the fence" grows "$M1/a" fence limit flock "$M2/a" true
check "rev is read-only" fails_with "not permitted" set_attribute "$M1/a" rev 1

# ---- Who may set what -------------------------------------------------

check "the owner sets a TTL" \
	as_nobody setfattr -n user.huffleraft.ttl -v 1h "$M2/a"
check "another node shows it" is 3600s attribute "$M1/a" ttl
check "a second link is refused" fails_with "not permitted" \
	limit python3 -c 'import os, sys; os.link(*sys.argv[1:])' "$M1/a" "$M1/b"
check "with the reason" explained "cannot have a second link"
check "cp -a copies the file" limit cp -a "$M1/a" "$M1/copy"
check "the copy has no TTL" fails_with "No such attribute" attribute "$M1/copy" ttl
check "no attribute is listed" is "" limit getfattr -d -m - "$M1/a" "$M1/copy"
check "root has a file that all may write" in_shell sh 'umask 0; : >"$1"' "$M1/root"
check "another user cannot make it expire" fails_with "not permitted" \
	as_nobody setfattr -n user.huffleraft.ephemeral "$M1/root"
check "with the reason" as_nobody grep "only the owner or root" "$M1/.error"
check "the file gets a second link" limit ln "$M1/root" "$M1/link"
check "it cannot expire" fails_with "Too many links" set_attribute "$M1/link" ttl 1
check "with the reason" explained "several links"
check "a directory cannot expire" fails_with "Is a directory" set_attribute "$M1" ttl 1

check "the user has files in root's directories" in_shell sh 'cd "$1" &&
	mkdir -m 755 closed && mkdir -m 1777 open && touch closed/a open/b open/c &&
	chown 65534 closed/a open/b open/c' "$M1"
check "a TTL cannot remove what rm cannot" fails_with "Permission denied" \
	as_nobody setfattr -n user.huffleraft.ttl -v 1ms "$M2/closed/a"
check "with the reason" as_nobody grep "another user's directory" "$M2/.error"
check "in a sticky directory the user sets both" as_nobody sh -c \
	'setfattr -n user.huffleraft.ttl -v 1h "$0/b" &&
	setfattr -n user.huffleraft.ephemeral "$0/c"' "$M2/open"
check "root takes one file" limit chown 0 "$M1/open/b"
check "it has lost its TTL" fails_with "No such attribute" attribute "$M2/open/b" ttl
check "root moves the other to a safe place" limit mv "$M1/open/c" "$M1/closed"

check "the user reaches the limit on ephemeral files" fails_with "quota" \
	as_nobody sh -c 'cd "$0" && touch $(seq 2048) &&
		setfattr -n user.huffleraft.ephemeral $(seq 2048)' "$M1/open"
check "with the reason" as_nobody grep "a user other than root" "$M1/.error"

# ---- Expiry -----------------------------------------------------------

check "the file is renamed" limit mv "$M2/a" "$M2/renamed"
exec 3<>"$M2/renamed"
first=$(($(limit cat "$M1/.revision") + 2))
check "the caching node shortens the TTL" set_attribute "$M2/renamed" ttl 50ms
check "the file goes from its cache" poll is_gone "$M2/renamed"
check "an open descriptor still reads it" is 2 in_shell sh 'cat <&3'
check "touch does not pretend to renew it" fails_with "Stale" in_shell sh 'touch - >&3'
check "a write to an expired file fails with ESTALE" fails_with "Stale" in_shell bash 'echo 3 >&3'
exec 3<&-
check "the expiry is a delete event" is "$first delete renamed" in_shell bash \
	'exec 3<>"$1/.watch"; echo "from $2" >&3; head -n 1 <&3' "$M1" "$first"

check "node 1 has an ephemeral file" create_with "$M1/one" ephemeral 1
check "node 2 has another" create_with "$M2/two" ephemeral 1
check "node 2 is killed" kill_node_of 2
launch_node 2
check "its restart removes its file" poll is_gone "$M1/two"
check "the file in the safe place remains" limit test -e "$M1/closed/c"
check "the other file remains" holds "$M1/one" value
check "the nodes stop" stop_cluster
check "the records are consistent" limit "$HUFFCTL" check --data-dir "$WORK/d2"

finish
