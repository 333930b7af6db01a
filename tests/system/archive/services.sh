#!/bin/sh
#
# Gives each drop-in of docs/use/systemd.md to a service. After each event on machine 1, all its
# services must work again by themselves. Two more services hold a lock on machine 1 or 2, one by
# flock and one by the unit of docs/use/lock.md, and must never run on both.

. "$(dirname "$0")/../../integration/lib/lib.sh"
. "$(dirname "$0")/../package/machine_lib.sh"
. "$(dirname "$0")/archive_lib.sh"

SERVICE="/usr/bin/perl /opt/service.pl"
READERS="reads watches hardened container"
ROUND=0

# run I SCRIPT
run() {
	on "$1" sh -ec "$2"
}

# property I UNIT NAME
property() {
	on "$1" systemctl show --value --property "$3" "$2"
}

form_cluster() {
	for i in 1 2 3; do
		install_on "$i" && cp "$(dirname "$0")/service.pl" "$WORK/root$i/opt" || return
	done
	line=$(on 1 huffctl init --listen 10.0.0.1) && run 2 "$line" && run 3 "$line" && poll is_healthy &&
		run 1 'cd /mnt/kv; mkdir hardened; touch key locks.lock scheduler.lock'
}

is_healthy() {
	on 1 grep -s "3 of 3 voters" /mnt/kv/.status && on 1 grep -x ok /mnt/kv/.health
}

# add_unit I NAME LINE...
add_unit() {
	machine=$1 name=$2
	shift 2
	printf '%s\n' '[Service]' "$@" | write_file "$machine" "/etc/systemd/system/$name.service"
}

# add_service I NAME LINE...: the service gets the drop-in of its name, by the guide's command.
add_service() {
	add_unit "$@" && block=$(documented "Install a drop-in") &&
		run "$1" "$(echo "$block" | sed "s/reads\.conf/$2.conf/; s/\<app\>/$2/g")"
}

# Like a container, that service has a private bind mount.
add_readers() {
	add_service 1 reads "ExecStart=$SERVICE reads /mnt/kv/key /opt/reads" &&
		add_service 1 watches "ExecStart=$SERVICE watches /mnt/kv/key /opt/watches" &&
		add_service 1 hardened ProtectSystem=strict \
			"ExecStart=$SERVICE reads /mnt/kv/key /mnt/kv/hardened/copy" &&
		add_service 1 container "ExecStart=unshare --mount sh -ec \
			'mount --bind /mnt/kv /srv; exec $SERVICE reads /srv/key /opt/container'"
}

# add_holders I
add_holders() {
	add_service "$1" locks "ExecStart=flock /mnt/kv/locks.lock $SERVICE runs /opt/locks" &&
		documented "A unit that moves between machines" |
		sed "s,scheduler --foreground,$SERVICE runs /opt/scheduler,; /^KillMode/a TimeoutStopSec=2" |
			write_file "$1" /etc/systemd/system/scheduler.service &&
		on "$1" systemctl enable --now scheduler
}

# has_copied NAME: succeeds if that service has copied the key of this round.
has_copied() {
	case $1 in
	hardened) is "$ROUND" on 2 cat /mnt/kv/hardened/copy ;;
	*) is "$ROUND" on 1 cat "/opt/$1" ;;
	esac
}

publish() {
	ROUND=$((ROUND + 1))
	run 2 "echo $ROUND >/mnt/kv/key"
}

# runs_on I NAME: succeeds if that holder logs its time now.
runs_on() {
	size=$(stat -c %s "$WORK/root$1/opt/$2") && sleep 0.5 &&
		[ "$(stat -c %s "$WORK/root$1/opt/$2")" != "$size" ]
}

# move_to I NAME: stops the other machine's holder, which then waits for its turn.
move_to() {
	on $((3 - $1)) systemctl stop "$2" && poll runs_on "$1" "$2" && on $((3 - $1)) systemctl start "$2"
}

# Sorts all runs by their start. Each must have ended before the next one began.
never_overlaps() {
	sort -n -k 1,1 -k 2,2 "$WORK"/root[12]/opt/"$1" | awk '
		$1 != start { runs++; if ($1 < last) { print "overlap at " $1; exit failed = 1 } }
		{ start = $1; last = $2 }
		END { print runs " runs"; exit failed || runs < 4 }'
}

pids() {
	for name in "$@"; do
		property 1 "$name" MainPID || return
	done
}

# recovers_from EVENT: checks each service, and leaves both locks on machine 1.
recovers_from() {
	must "the node serves after $1" poll is_healthy
	must "the key changes after $1" publish
	for name in $READERS; do
		check "the service with $name.conf works after $1" poll has_copied "$name"
	done
	check "the service with locks.conf gets its lock after $1" move_to 1 locks
	check "the service under huffctl lock gets its lock after $1" move_to 1 scheduler
}

crash() {
	run 1 'kill -KILL "$(cat /var/lib/huffleraft/default/LOCK)"'
}

must "three machines form a cluster" form_cluster
must "machine 1 has the services that read" add_readers
must "two machines have the services that lock" eval 'add_holders 1 && add_holders 2'
recovers_from "the installation"

must "machine 1 reboots" eval 'shut_down 1 && boot_machine 1'
recovers_from "a boot"

# shellcheck disable=SC2086 # A list of words.
BEFORE=$(pids $READERS locks scheduler)
must "the node reloads" on 1 systemctl reload huffleraft
recovers_from "a reload"
# shellcheck disable=SC2086
check "a reload restarts no service" is_same "$BEFORE" pids $READERS locks scheduler

must "machine 1 only waits for the flock" move_to 2 locks
BEFORE=$(pids huffleraft reads watches hardened container)
must "the daemon crashes" crash
recovers_from "a crash under huffctl lock"
check "the mount and its readers outlast a crash under huffctl lock" \
	is_same "$BEFORE" pids huffleraft reads watches hardened container

BEFORE=$(pids huffleraft)
must "the daemon crashes under the flock" crash
check "the flock passes to machine 2 after the crash" poll runs_on 2 locks
recovers_from "a crash that ends the mount"
check "a crash under the flock has restarted the node" not is "$BEFORE" pids huffleraft
check "doctor reports the crash that has ended the mount" exits_with 1 "crashed or was killed" on 1 huffctl doctor

# These two lack a drop-in, and keep the dead mount.
SANDBOX="ProtectSystem=strict
ReadWritePaths=/opt /mnt/kv/hardened"
must "a hardened service has no drop-in" add_unit 1 app "$SANDBOX" "ExecStart=$SERVICE reads /mnt/kv/key /opt/app"
must "a hardened watch has only Restart=" add_unit 1 watch "$SANDBOX" Restart=on-failure RestartSec=2 \
	"ExecStart=huffctl watch --wait /mnt/kv/key -- cp /mnt/kv/key /opt/watch"
must "both run" eval 'on 1 systemctl start app watch && poll has_copied app && poll has_copied watch'
BEFORE=$(pids reads)
must "the node restarts" on 1 systemctl restart huffleraft
recovers_from "a restart"
check "the service with reads.conf outlasts a restart" is "$BEFORE" pids reads
check "a hardened huffctl watch is restarted, and works" poll has_copied watch
check "doctor names only the service without a drop-in" \
	is_same "$(documented "If a service has a dead mount" | sed "1d; s/812/$(pids app)/" | tr -s ' ')" \
	eval 'doctor_output on 1 huffctl doctor | grep sandbox | tr -s " "'
must "those two stop" on 1 systemctl stop app watch

must "the node stops" on 1 systemctl stop huffleraft
check "both locks pass to machine 2 while the node is stopped" eval 'poll runs_on 2 locks && poll runs_on 2 scheduler'
check "no service starts the stopped node" is inactive property 1 huffleraft ActiveState
must "the node starts" on 1 systemctl start huffleraft
recovers_from "a stop and a start"

check "the service with locks.conf has never run twice at once" never_overlaps locks
check "the service under huffctl lock has never run twice at once" never_overlaps scheduler
check "the guide's commands remove a drop-in" run 1 "$(documented "Remove a drop-in" | sed 's/\<app\>/watches/g')"
check "the service no longer depends on the node" lacks watches on 1 systemctl list-dependencies --reverse huffleraft
check "the node no longer starts the service" lacks watches on 1 systemctl list-dependencies huffleraft

finish
