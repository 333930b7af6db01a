#!/bin/sh
#
# Boots a machine whose node starts, fails, hangs or has no quorum. The boot must
# end, Docker must start after the node or without it, and the services of the
# guide must start once the node has.

. "$(dirname "$0")/../../integration/lib/lib.sh"
. "$(dirname "$0")/machine_lib.sh"

UNITS=/etc/systemd/system
ENGINES="docker podman-restart"

run() {
	on 1 sh -ec "$1"
}

# add_service NAME COMMAND [DROP-IN]: enables a service that runs the command when it
# starts, with that drop-in of the guide.
add_service() {
	printf '%s\n' '[Service]' "ExecStartPre=sh -c '$2'" 'ExecStart=sleep infinity' \
		'[Install]' WantedBy=multi-user.target | write_file 1 "$UNITS/$1.service" || return
	[ -z "${3:-}" ] || write_file 1 "$UNITS/$1.service.d/huffleraft.conf" <"$SOURCE/examples/systemd/$3.conf"
	on 1 systemctl enable "$1"
}

set_up() {
	create_machine 1 && on 1 huffctl init --listen 10.0.0.1 >"$WORK/line" &&
		run 'echo value >/mnt/kv/key' &&
		add_service web "cat /mnt/kv/key" reads && add_service job "test -e /mnt/kv/.status" watches || return
	for engine in $ENGINES; do
		add_service "$engine" "ls /mnt/kv >/run/$engine.saw" || return
	done
}

reboot() {
	shut_down 1 && boot_machine 1
}

runs() {
	for unit; do
		poll on 1 systemctl --quiet is-active "$unit" || return
	done
}

pid_of() {
	on 1 systemctl show --value --property MainPID "$1"
}

must "a machine has a node and services that need it" set_up

check "the node will start slowly" run "mkdir $UNITS/huffleraft.service.d
	printf '[Service]\\nExecStartPre=sleep 2\\n' >$UNITS/huffleraft.service.d/slow.conf"
check "the machine boots with a slow node" reboot
for engine in $ENGINES; do
	check "$engine starts after the mount" is key on 1 cat "/run/$engine.saw"
done
WEB=$(pid_of web)
check "the node restarts" on 1 systemctl restart huffleraft
check "a service that is not bound to the node outlasts its restart" is "$WEB" pid_of web

run "rm $UNITS/huffleraft.service.d/slow.conf"
ip -n machine1 address delete 10.0.0.1/24 dev eth0
check "the boot ends although the node fails again and again" reboot
check "Docker runs without a node that fails" runs docker multi-user.target
check "Docker can be restarted while the node fails" on 1 systemctl restart docker
ip -n machine1 address add 10.0.0.1/24 dev eth0
check "the services start once the node has its address" runs huffleraft web job

check "others wait two minutes for a node that hangs" is 2min \
	on 1 systemctl show --value --property JobRunningTimeoutUSec huffleraft
check "the node will hang, and the wait is shortened" run "mkfifo /hang
	printf '[Unit]\\nJobRunningTimeoutSec=5\\n[Service]\\nExecStartPre=cat /hang\\n' \\
		>$UNITS/huffleraft.service.d/hang.conf"
check "the boot ends although the node's start hangs" reboot
check "Docker runs without a node that hangs" runs docker multi-user.target
check "the node's start goes on" fails_with activating on 1 systemctl is-active huffleraft
run "rm $UNITS/huffleraft.service.d/hang.conf; : >/hang"
check "the services start after a late start of the node" runs huffleraft web job

check "a second machine joins" eval 'create_machine 2 && on 2 sh <"$WORK/line"'
check "both machines lose power" eval 'end_machine 1 KILL && end_machine 2 KILL'
check "the boot ends without a quorum" boot_machine 1
check "the other machine boots later" boot_machine 2
check "a service that failed without a quorum starts by itself" runs web

check "reads without a quorum are allowed" \
	on 1 huffctl config set without-quorum read-only
check "both machines lose power again" eval 'end_machine 1 KILL && end_machine 2 KILL'
check "with read-only, a machine boots alone" boot_machine 1
check "with read-only, its service starts without a quorum" runs web

finish
