#!/bin/sh
#
# Pauses after a failure of the daemon. RestartSec is not enough: from systemd 257 on, a
# dependent unit can cut that delay short, but not this pause.
#
# Usage: pause UNIT
#
# Each retry starts the units that the node's unit wants, and they queue its next start
# at once. The boot and Docker wait until no start is queued, and would then wait for
# ever. So the job of a failed retry is cancelled before the pause, which does not stop
# the retries. A first attempt keeps its job, so that systemctl reports its failure.

set -eu

unit=${1:?usage: pause UNIT}
[ "$SERVICE_RESULT" != success ] || exit 0

if [ "$(systemctl show --value --property NRestarts "$unit")" != 0 ]; then
	systemctl list-jobs --no-legend "$unit" | while read -r job _ type state; do
		[ "$type $state" != "start running" ] || systemctl cancel "$job" || true
	done
fi
sleep 2
