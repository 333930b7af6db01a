#!/bin/sh
#
# Reloads the firewall for a deployment, and fails if the new rules cut off the cluster.
# Old connections outlast a wrong rule, so this tests a new one in each direction.
#
# Usage: reload-nftables [CLUSTER_PORT]      Needs ss and nc.

set -eu

port=${1:-8740}
systemctl reload nftables

# Cut the node's connections, and keep it from dialling, so that another member must.
nft -f - <<END
table inet huffleraft_probe {
	chain output {
		type filter hook output priority 0
		tcp dport $port tcp flags == syn drop
	}
}
END
trap 'nft delete table inet huffleraft_probe' EXIT
ss -Kt "sport $port or dport $port" >/dev/null
sleep 4
trap - EXIT
nft delete table inet huffleraft_probe

member=$(ss -Htn state established sport "$port" | awk '{ print $4; exit }' | tr -d '[]')
if [ -z "$member" ]; then
	echo "no member can connect to port $port"
	exit 1
fi
nc -vz -w 3 "${member%:*}" "$port"
