#!/bin/sh
#
# Lists an instance of a service in a registry for as long as it is healthy. The
# entry is a file with a TTL, so it also disappears if the check hangs, this
# script is killed, or the machine fails. Run the script as the service's user,
# who must be able to write to the directory of FILE.
#
# Usage: [TTL=SECONDS] register-service.sh FILE ADDRESS CHECK...
#
#   register-service.sh "/mnt/kv/services/web/$(hostname)" 10.0.0.1:80 \
#       curl -fsS -m 2 -o /dev/null http://10.0.0.1/
#
# On any node, list the live instances. use/keys.md in the manual shows how to reload
# a service when they change.
#
#   huffctl get -q -r /mnt/kv/services/web

set -u

: "${3:?usage: register-service.sh FILE ADDRESS CHECK...}"
file=$1
address=$2
ttl=${TTL:-10}
shift 2

refuse() {
	echo "register-service.sh: $1" >&2
	exit 2
}

# huffctl and rm could take a relative path to mean different files.
case $file in
[!/]*) refuse "FILE must be an absolute path" ;;
esac
case $ttl in
0* | *[!0-9]*) refuse "TTL must be a positive number of seconds" ;;
esac

trap 'rm -f -- "$file"; exit 0' INT TERM

while :; do
	if "$@"; then
		# Creates the entry or renews it. The next round repeats a failure.
		printf '%s\n' "$address" | huffctl put --ttl "${ttl}s" -- "$file"
	else
		rm -f -- "$file"
	fi
	sleep "$((ttl / 3)).$((ttl * 10 / 3 % 10))"
done
