#!/bin/sh
#
# Restarts sshd for a deployment, and fails unless it listens on all its IPv4 ports.
# Open sessions go on. A reload would fail under ssh.socket.
#
# Usage: reload-sshd [UNIT]      Needs ss.

set -eu

unit=${1:-ssh}
systemctl restart "$unit"
# Skip the check under the socket unit, which has its own ports.
if systemctl is-active --quiet "${unit%.service}.socket"; then
	exit 0
fi

# Check every port: if another program has one, sshd still starts, with the other ports
# or with IPv6 alone.
pid=$(systemctl show --value --property MainPID "$unit")
settings=$(sshd -T)
for port in $(echo "$settings" | sed -n 's/^listenaddress [0-9.]*:\([0-9]*\).*/\1/Ip'); do
	if ! ss -4Hltnp "sport = :$port" | grep -qF "pid=$pid,"; then
		echo "sshd does not listen on the IPv4 port $port; see journalctl -u $unit"
		exit 1
	fi
done
