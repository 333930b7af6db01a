#!/bin/sh
#
# Runs a cron job on only one machine, at most once in each period.
#
# Usage: run-once.sh LOCK_FILE PERIOD_SECONDS COMMAND...
#
# The lock file is in the mount, and all machines are in one time zone. The guide
# recipes/cron.md has the line for the crontab.
#
# The lock file records the time of the last run, so a machine that starts late
# does not repeat the job. A period is skipped while an earlier job still runs,
# and a job that fails is not retried.
#
# A machine that is paused or cut off loses the lock while its job continues.
# The job therefore gets a fencing number in $FENCE, higher than that of any
# earlier job. Send it with each write to another system, and let that system
# refuse a number below the highest that it has seen. If two jobs must never
# overlap, run this script under huffctl lock, as that guide does.

set -eu

: "${3:?usage: run-once.sh LOCK_FILE PERIOD_SECONDS COMMAND...}"
file=$1
length=$2
now=$(date +%s)
shift 2

fail() {
	printf 'run-once.sh: %s\n' "$1" >&2
	exit 1
}

# period_of TIME: periods above an hour follow the local time, as their cron jobs do.
period_of() {
	case $1 in *[!0-9]*) return 1 ;; esac
	seconds=$1
	if [ "$length" -gt 3600 ]; then
		wall=$(date -d "@$1" '+%F %T') && seconds=$(date -u -d "$wall" +%s) || return 1
	fi
	echo $((seconds / length))
}

period=$(period_of "$now")
directory=$(dirname -- "$file")
findmnt --types fuse.huffleraft --target "$directory" >/dev/null ||
	fail "cannot use $directory: it must exist in a mounted huffleraft with a quorum"

exec 9<>"$file"
flock --nonblock --conflict-exit-code 100 9 || exit $(($? == 100 ? 0 : 1))

FENCE=$(getfattr --absolute-names --only-values -n user.huffleraft.fence -- "$file")
last=$(cat <"$file")
if ! last=$(period_of "${last:-0}") || [ "$last" -gt "$period" ]; then
	fail "$file records no earlier period; check the clocks, or empty it"
fi
[ "$last" != "$period" ] || exit 0

# A write through the locked descriptor fails once the lock is lost. So its
# success proves that $FENCE is this holder's number, and not a successor's.
echo "$now" >&9

export FENCE
exec "$@" # It inherits the descriptor, and holds the lock until it exits.
