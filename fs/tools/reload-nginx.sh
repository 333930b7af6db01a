#!/bin/sh
#
# Reloads nginx for a deployment, and fails if nginx refuses the configuration.
# systemctl reports success either way, so this waits for a new worker process, which
# only an accepted configuration gets.
#
# Usage: reload-nginx [ERROR_LOG]      Needs pgrep.

set -eu

log=${1:-/var/log/nginx/error.log}
master=$(systemctl show --value --property MainPID nginx)
old_workers=$(pgrep -P "$master") || [ $? = 1 ]
old_size=$(stat -c %s "$log" 2>/dev/null) || old_size=0

new_errors() {
	tail -c "+$((old_size + 1))" "$log" 2>/dev/null | grep -E "\[emerg\] $master#|\[alert\] $master#.*fatal code"
}

# A worker gets this title only after its set-up has succeeded.
first_new_worker() {
	pgrep -P "$master" -f 'worker process' | grep -vxF "$old_workers" | head -n 1
}

systemctl reload nginx
worker=
for round in $(seq 150); do
	previous=$worker
	worker=$(first_new_worker)
	# The new worker must last a second. By then, the old ones accept no more requests.
	if [ -z "$worker" ] || [ "$worker" != "$previous" ]; then
		since=$round
	elif [ $((round - since)) -ge 5 ]; then
		exit 0
	fi
	if ! kill -0 "$master" 2>/dev/null; then
		echo "nginx has stopped or restarted during the reload"
		exit 1
	fi
	# Ignore "Address already in use": nginx tries such a port five times, and then
	# logs another error.
	if new_errors | grep -qv 'Address already in use'; then
		new_errors | tail -n 2
		exit 1
	fi
	sleep 0.2
done
echo "nginx has started no lasting worker within 30 s; see its error log"
exit 1
