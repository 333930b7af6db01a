#!/bin/sh
#
# Backs up the node that a systemd unit runs. huffleraft-backup.service runs this,
# and sets BACKUP_DIR and KEEP.
#
# Usage: backup BINDIR UNIT [OPTION]...      OPTION: as the unit gives the daemon

set -eu

bin=${1:?usage: backup BINDIR UNIT [OPTION]...}
unit=$2
shift 2

# xargs removes systemd's quotes.
default=$(systemctl show --value --property Environment "$unit" |
	xargs printf '%s\n' | sed -n 's/^MOUNTPOINT=//p')
mount=$("$bin/huffleraft" "$@" --default-mountpoint "$default" --print-mountpoint)
if [ -z "$mount" ]; then
	echo "$unit has no mount; take the backups on another member" >&2
	exit 2
fi

# Exit status 75 makes systemd try again later.
"$bin/huffctl" status --mount "$mount" >/dev/null || exit 75
mkdir -p -- "$(dirname -- "$BACKUP_DIR")"
exec "$bin/huffctl" snapshot rotate --mount "$mount" --keep "$KEEP" -- "$BACKUP_DIR"
