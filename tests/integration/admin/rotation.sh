#!/bin/sh
#
# Rotates the credentials of three nodes under writes, with the commands of
# docs/operate/security.md. No call may fail, and the old credentials must be useless
# afterwards.
#
# Usage: rotation.sh token|certificates

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/docs_lib.sh"
. "$(dirname "$0")/../lib/rolling_lib.sh"
. "$(dirname "$0")/../lib/encryption_lib.sh"

need_fuse
umask 077
mkdir "$WORK/etc1" "$WORK/etc2" "$WORK/etc3"
ln -s etc1 "$WORK/etc"

loads_of() {
	grep -c credentials-loaded "$WORK/n$1.log"
}
has_loaded_more() {
	[ "$(loads_of "$1")" -gt "$(cat "$WORK/loads$1")" ]
}

# at I COMMAND...: runs COMMAND with node I's directory as /etc/huffleraft.
at() {
	ln -sfn "etc$1" "$WORK/etc" && shift && "$@"
}

# change NODES COMMAND...: runs COMMAND at each, and waits for the effect.
change() {
	nodes=$1
	shift
	for node in $nodes; do
		loads_of "$node" >"$WORK/loads$node"
		at "$node" "$@" || return 1
	done
	for node in $nodes; do
		poll has_loaded_more "$node" || return 1
	done
	all_connected 1 2 3 && load_makes_progress
}

# rolls_out COMMAND...: node 1 is first, so that the nodes differ for a while.
rolls_out() {
	change 1 "$@" && change "2 3" "$@"
}

# start_with OPTION...: starts the cluster. ETC stands for a node's directory.
start_with() {
	for node in 1 2 3; do
		options=$(echo "$@" | sed "s,ETC,$WORK/etc$node,g")
		# shellcheck disable=SC2086 # A list of words.
		if [ "$node" = 1 ]; then
			launch_node 1 --bootstrap $options && node_becomes 1 leader
		else
			join_node "$node" $options
		fi || return 1
	done
	all_connected 1 2 3 && start_load 1 load && load_makes_progress
}

# is_rejected OPTION...: a node with these options cannot be added.
is_rejected() {
	launch_node 4 "$@" && node_becomes 4 unjoined &&
		fails_with "Key was rejected by service" \
			limit mkdir "$WORK/m1/.join/$(address_of 4)"
}

rotate_token() {
	echo "the first secret of this cluster" >"$WORK/old"
	# Node 3 has a symbolic link, which the rotation replaces.
	at 1 cp "$WORK/old" "$WORK/etc/token"
	at 2 cp "$WORK/old" "$WORK/etc/token"
	at 3 ln -s "$WORK/old" "$WORK/etc/token"
	must "three nodes start with a token" start_with \
		--cluster-token-file ETC/token --accepted-token-file ETC/token.next
	[ "$FAILED" = 0 ] || finish
	echo short >"$WORK/etc1/token"
	check "a broken file is logged" poll has_logged "credentials-kept.*16 to 4096" 1
	must "the old token works after a broken token file" join_node 5 --cluster-token-file "$WORK/old"
	check "that node is removed" limit rmdir "$WORK/m1/.join/$(address_of 5)"
	check "the removed node stops" stop_node_of 5
	check "it was logged once" is 1 grep -c credentials-kept "$WORK/n1.log"
	check "the file is repaired" change 1 cp "$WORK/old" "$WORK/etc/token"

	check "a token is generated" documented_in "$WORK/new" "Rotate the token" 1
	check "all accept it" change "1 2 3" \
		documented_in "$WORK/new" "Rotate the token" 2
	check "all drop the old one" rolls_out run_documented "Rotate the token" 4
	check "its connections have ended" poll has_logged "no longer accepted" 1
	check "it is rejected" is_rejected --cluster-token-file "$WORK/old"
	check "no log has the old token" hides "first secret" "$WORK/old" "$WORK"/n?.log
	check "no log has the new token" \
		hides "$(sed 's/[+]/[+]/g' "$WORK/etc1/token")" "$WORK/etc1/token" "$WORK"/n?.log
}

# issue DIRECTORY: issues and installs a certificate of that directory's CA.
issue() {
	documented_in "$1" Certificates 2 && documented_in "$1" Certificates 3
}

rotate_certificates() {
	check "a CA is created" documented_in "$WORK/old" Certificates 1
	for i in 1 2 3; do
		check "n$i gets a certificate" at "$i" issue "$WORK/old"
		check "n$i gets the CA" documented_in "$WORK/old" Certificates 4
	done
	must "three nodes start with them" start_with --cert-file ETC/node.crt \
		--key-file ETC/node.key --trusted-ca-file ETC/ca.crt
	[ "$FAILED" = 0 ] || finish
	check "a certificate is renewed" change 1 issue "$WORK/old"

	check "a new CA is created" documented_in "$WORK/new" Certificates 1
	check "all trust both" change "1 2 3" \
		documented_in "$WORK/new" "Rotate certificates"
	check "all get new certificates" change "1 2 3" issue "$WORK/new"
	check "all drop the old CA" rolls_out \
		documented_in "$WORK/new" Certificates 4
	check "its connections have ended" poll has_logged "no longer accepted" 1
	check "it is rejected" is_rejected --cert-file "$WORK/old/node.crt" \
		--key-file "$WORK/old/node.key" --trusted-ca-file "$WORK/new/ca.crt"
}

"rotate_${1:?token or certificates}"
check "all are connected" all_connected 1 2 3
check "the clients still make progress" load_makes_progress
stop_load
check "no call has failed" not grep . "$WORK/refused"
check "every line is there once" is_complete "$WORK/m1/log"
check "all stop" stop_cluster

finish
