#!/bin/sh
#
# Follows "Configure" and "Bootstrap" of docs/operate/configure.md on three network
# namespaces with one configuration file, and checks how a node finds its own
# address. A firewall holds up the last node, to show that the new cluster
# serves nothing before all three vote.
#
# Usage: same_configuration.sh [slow]
#
# "slow" adds host names, wrong lists and an address that comes up late.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/net_lib.sh"
. "$(dirname "$0")/../lib/docs_lib.sh"
. "$(dirname "$0")/../lib/formation_lib.sh"

SLOW=${1:-}
need_fuse
need_net 3

CONFIG=$WORK/etc/huffleraft.conf

# Replaces the function of lib.sh: the addresses come from the file alone.
launch() {
	is_tracked_mount "$MNT" || track_mount "$MNT"
	# shellcheck disable=SC2086 # NODE_PREFIX is a list of words.
	$NODE_PREFIX "$HUFFLERAFT" -f --config "$CONFIG" --data-dir "$DATA" \
		"$@" "$MNT" >>"$NODE_LOG" 2>&1 &
	NODE_PID=$!
	track_pid "$NODE_PID"
}
NODE_OPTIONS=$RELAXED_OPTIONS

write_configuration() {
	run_documented Configure && documented Configure 2 |
		sed "s,10\.0\.0\.,10.77.0.,g; s,/etc/huffleraft,$WORK/etc," >"$CONFIG"
}

# takes ADDRESS LIST: expects a new node 4 on machine 1 to choose that address.
takes() {
	rm -rf "$WORK/d4"
	launch_node 4 --join "$2" && node_becomes 4 unjoined &&
		is "$1" status_field 4 address && stop_node_of 4
}
prefix_of() {
	echo "ip netns exec $PREFIX$(($1 == 4 ? 1 : $1))" \
		"nsenter --mount=/proc/$$/ns/mnt"
}

# set_address add|delete I: changes the address of machine I.
set_address() {
	in_net "$2" ip address "$1" "10.77.0.$2/24" dev "${PREFIX}v"
}

select_node 4
must "the documented configuration is written" write_configuration

# ---- The node's own address -------------------------------------------

printf '%s\n' "127.0.1.1 debian" "10.77.0.1 one" "10.77.0.2 two" \
	"10.77.0.3 three" >"$WORK/hosts"
echo "hosts: files" >"$WORK/nsswitch.conf"
for file in hosts nsswitch.conf; do
	mount --bind "$WORK/$file" "/etc/$file" && track_mount "/etc/$file"
done

if [ "$SLOW" ]; then
	check "a name is found" takes one:8740 three:8740,one:8740,unknown:8740
	check "a name for 127.0.1.1 is found" \
		takes debian:8740 two:8740,three:8740,debian:8740
	check "another port is another node" \
		takes one:8740 one:8741,one:8740,two:8740
	rm -r "$WORK/d4"
	check "two local entries are refused" \
		refuses 2 "both one:8740 and 10.77.0.1:8740" \
		--join one:8740,10.77.0.1:8740,two:8740
	check "a list without the port is refused" refuses 2 "with port 8740" \
		--join one:8741,two:8741,three:8741
	set_address delete 1
	check "a missing address is an error that a restart can cure" \
		refuses 1 "no entry is an address of this machine"
	set_address add 1
fi

# ---- One file for all -------------------------------------------------

# Node 3 answers the others, but cannot ask them to add it.
in_net 3 nft -f - <<EOF
table inet hold {
	chain out {
		type filter hook output priority 0
		tcp dport 8740 reject with tcp reset
	}
}
EOF
for i in 3 2 1; do
	launch_node "$i"
	check "node $i mounts" node_becomes "$i" unjoined
done
for i in 1 2; do
	check "node $i waits for the third vote" health_says "$i" \
		"^unjoined: .*once 3 nodes vote; it is waiting for $(address_of 3)$"
	check "it serves nothing" serves_nothing "$i"
done
check "the creator stops" stop_node_of 1
launch_node 1
check "it still waits after a restart" health_says 1 "once 3 nodes vote"
check "it serves nothing" serves_nothing 1
heal
check "the three form one cluster" is_one_cluster 1 2 3
check "the documented commands succeed" run_documented Bootstrap
check "a key is written" write_key 2 v1

if [ "$SLOW" ]; then
	check "a member stops" stop_node_of 3
	set_address delete 3
	launch_node 3 --request-timeout 3s
	check "it starts before it has its address" \
		poll grep -q "node-started.*applied=[1-9]" "$WORK/n3.log"
	set_address add 3
	check "it returns once it has" is_one_cluster 1 2 3
	check "it has the key" holds "$WORK/m3/key" v1
fi
check "all stop" stop_cluster

check_net_gone
finish
