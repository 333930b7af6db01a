#!/bin/sh
#
# Tests the documented unit of a service that moves between machines.

. "$(dirname "$0")/../../integration/lib/lib.sh"
. "$(dirname "$0")/machine_lib.sh"

# start I LINE: boots machine I with that further setting, and enables the unit.
start() {
	create_machine "$1" &&
		printf '%s\n' "listen = 10.0.0.$1:8740" "insecure = true" "$2" |
		write_file "$1" /etc/huffleraft/huffleraft.conf &&
		documented "A unit that moves between machines" |
		sed 's/scheduler --foreground/sleep 1000/' |
			write_file "$1" /etc/systemd/system/scheduler.service &&
		on "$1" systemctl enable --now scheduler
}

runs_on() {
	on "$1" sh -c 'grep -qsx sleep /proc/[0-9]*/comm'
}

# moves FROM TO COMMAND...: runs the command on FROM, once TO is waiting.
moves() {
	from=$1 to=$2
	shift 2
	poll on "$to" sh -c 'huffctl locks | grep wait' &&
		on "$from" "$@" && poll runs_on "$to" && ! runs_on "$from"
}

count_complaints() {
	for i in 1 2; do
		on "$i" journalctl --unit scheduler
	done | grep -cE "no clean exit|lost the lock|Failed with"
}

must "machine 1 starts a cluster" start 1 "bootstrap = true"
check "it runs the service" poll runs_on 1
must "machine 2 joins" start 2 "join = 10.0.0.1:8740"
check "a restart moves the service" moves 1 2 systemctl restart scheduler
check "a restart of the node moves the service" moves 2 1 systemctl restart huffleraft
check "only the new file has caused a delay" is 1 count_complaints
check "it moves if huffctl is killed" moves 1 2 sh -c \
	'kill -KILL "$(systemctl show --value -p MainPID scheduler)"'
check "a stop moves the service back" moves 2 1 systemctl stop scheduler

finish
