#!/usr/bin/env bash
#
# Runs COMMAND on a terminal, and types Ctrl-C once a process matches $STAGE. The
# command must fail, and leave no process and no mount. It counts all processes, so it
# needs a pid namespace of its own.
#
# Usage: STAGE=PATTERN interrupt.sh COMMAND

set -eu

if [ "$1" != --on-terminal ]; then
	rm -f /tmp/typed /tmp/ended
	until [ -e /tmp/ended ]; do
		if [ ! -e /tmp/typed ] && pgrep -f "$STAGE" >/dev/null; then
			date +%s >/tmp/typed
			printf '\003'
		fi
		sleep 0.5
	done | env --default-signal script -qec "exec $0 --on-terminal '$1'" /dev/null
	exit
fi

trap : INT
trap ': >/tmp/ended' EXIT
mounts=$(cat /proc/self/mountinfo)
! $2 || exit 1
typed=$(cat /tmp/typed)
diff - /proc/self/mountinfo <<<"$mounts"
# The terminal stays open meanwhile, because a hangup would end the processes too.
while [ $(($(date +%s) - typed)) -lt 60 ]; do
	pgrep -a -u root | grep -v '^1 ' >/tmp/left || exit 0
	sleep 0.5
done
echo "It ran for a minute after Ctrl-C."
cat /tmp/left
exit 1
