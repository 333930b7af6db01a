#!/bin/sh
#
# Reloads the firewall for a deployment, and fails if the new rules cut off the cluster.
# Old connections outlast a wrong rule, so this tests a new one in each direction.
#
# Usage: reload-nftables [CLUSTER_PORT]      Needs ss and nc.

set -eu

port=${1:-8740}

# connections FILTER: prints the local and the remote address of each.
connections() {
	ss -Htn state established "$1" | awk '{ print $3, $4 }' | tr -d '[]'
}

systemctl reload nftables

# Cut the node's connections, and block its outgoing ones, so that another member
# has to connect to it.
nft -f - <<END
table inet huffleraft_probe {
	chain input {
		type filter hook input priority 0
	}
	chain output {
		type filter hook output priority 0
		tcp dport $port tcp flags & (syn | ack) == syn drop
	}
}
END
trap 'nft delete table inet huffleraft_probe' EXIT
ss -Kt "sport $port or dport $port" >/dev/null
# Some kernels ignore ss -K. Answer the next packet of each remaining connection with a reset.
old=$(connections "sport $port or dport $port")
echo "$old" | while read -r here there && [ -n "$here" ]; do
	nft add rule inet huffleraft_probe input tcp sport "${there##*:}" tcp dport "${here##*:}" \
		'tcp flags & rst == 0' reject with tcp reset
done
sleep 4
trap - EXIT
nft delete table inet huffleraft_probe

member=$(connections "sport $port" | grep -vxF "$old" | awk '{ print $2; exit }')
if [ -z "$member" ]; then
	echo "no member can connect to port $port"
	exit 1
fi
nc -vz -w 3 "${member%:*}" "$port"
