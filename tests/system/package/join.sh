#!/bin/sh
#
# Tests huffctl init and join under a real systemd: what a failure leaves behind,
# the options, and a reboot.

. "$(dirname "$0")/../../integration/lib/lib.sh"
. "$(dirname "$0")/machine_lib.sh"

DROP_IN=/etc/systemd/system/huffleraft.service.d/test.conf
BACKUPS=/var/backups/huffleraft/default

# run I SCRIPT
run() {
	on "$1" sh -ec "$2"
}

# join I [OPTION...]
join() {
	machine=$1
	shift
	on "$machine" huffctl join "$@" <"$WORK/line"
}

# traces I: prints all that a node can leave on machine I.
traces() {
	on "$1" sh -c 'systemctl show -p ActiveState,UnitFileState \
			huffleraft huffleraft-backup.timer
		find /etc/huffleraft /var/lib/huffleraft /mnt /srv | sort
		lsattr -d /mnt/* /srv/*
		findmnt --list --output SOURCE,TARGET | grep huffleraft' 2>/dev/null
	return 0
}

# leaves_nothing I STATUS TEXT COMMAND...: like exits_with.
leaves_nothing() {
	watched=$1
	shift
	before=$(traces "$watched")
	exits_with "$@" && is "$before" traces "$watched"
}

# override I [LINE]: replaces the drop-in of the unit.
override() {
	printf '%s\n' '[Service]' "${2:-}" | write_file "$1" "$DROP_IN" &&
		on "$1" systemctl daemon-reload
}

has_one_backup() {
	on "$1" systemctl is-active huffleraft-backup.timer &&
		is 1 run "$1" "ls $BACKUPS | wc -l" && run "$1" "huffctl doctor | grep '^ok *backup'"
}

has_no_timer() {
	fails_with disabled on "$1" systemctl is-enabled huffleraft-backup.timer
}

reboot_machine() {
	shut_down "$1" && boot_machine "$1"
}

for i in 1 2 3; do
	must "machine $i boots" create_machine "$i"
done
CANNOT_MOUNT='CapabilityBoundingSet=~CAP_SYS_ADMIN'

# ---- Failures

override 1 "$CANNOT_MOUNT"
check "init leaves nothing if the unit fails" leaves_nothing 1 1 mount \
	on 1 huffctl init
override 1
check "it can be repeated" eval 'on 1 huffctl init >"$WORK/line" 2>"$WORK/notes"'
check "init says where the backups go" grep -Fx "Daily backups go to $BACKUPS." "$WORK/notes"
check "init enables the timer, and takes the first backup" has_one_backup 1
check "the cluster serves" run 1 'echo value >/mnt/kv/key'

check "a second cluster starts without the unit" eval 'on 1 huffctl init \
	--config /root/other.conf --listen 10.0.0.1:8750 >"$WORK/old"'
check "its token is rotated" run 1 'head -c 32 /dev/urandom | base64 >/root/other.token'
check "the rotated token is loaded" poll on 1 huffctl invite --mount /root/other.mount
check "a wrong token" leaves_nothing 2 1 "token differs" \
	on 2 huffctl join <"$WORK/old"
on 1 umount /root/other.mount

on 2 systemd-run --quiet --unit squatter --socket-property ListenStream=8740 true
check "an address in use" leaves_nothing 2 6 "already in use" join 2
on 2 systemctl stop squatter.socket

override 2 "$CANNOT_MOUNT"
check "a daemon that cannot mount" leaves_nothing 2 1 mount join 2
override 2 'ExecStartPre=/bin/false'
check "a unit that fails before the daemon" leaves_nothing 2 1 journalctl join 2
override 2

ip netns exec machine2 nft 'add table inet wall;
	add chain inet wall in { type filter hook input priority 0; };
	add rule inet wall in tcp dport 8740 drop'
check "a closed port" leaves_nothing 2 1 "cannot reach this node" join 2
interrupt() {
	on 2 timeout --preserve-status --foreground -s INT 2 huffctl join "$@" \
		<"$WORK/line"
}
on 2 mkdir /srv/kept
check "Ctrl-C, with a mount point that existed" leaves_nothing 2 1 interrupted \
	interrupt --mount /srv/kept
on 2 sh -c 'mkdir /srv/ram && mount -t ramfs ramfs /srv/ram'
check "Ctrl-C leaves nothing at a mount point that needs the guard mount" leaves_nothing 2 1 interrupted \
	interrupt --mount /srv/ram/kv
check "Ctrl-C leaves nothing of a witness" leaves_nothing 2 1 interrupted interrupt --witness
ip netns exec machine2 nft flush ruleset

# ---- Success

check "a node joins with its own directories" join 2 --mount "/srv/a b" \
	--data-dir /srv/data
check "the join can be repeated" join 2
check "join enables the timer, and takes only the first backup" has_one_backup 2
check "the timer is disabled" on 2 systemctl disable --now huffleraft-backup.timer
check "a repeated join leaves the timer off" eval 'join 2 && has_no_timer 2'
check "a learner joins with --no-backup" \
	exits_with 0 "No timer backs" join 3 --learner --no-backup
check "--no-backup leaves the timer off" has_no_timer 3
check "the learner leaves" on 3 huffctl leave --yes
check "a witness joins" join 3 --witness
check "a witness has no timer" has_no_timer 3
check "its join can be repeated" join 3 --witness
for i in 2 3; do
	check "machine $i has no default mount point" not on "$i" test -e /mnt/kv
	check "it reboots" reboot_machine "$i"
done
check "the first machine shuts down" shut_down 1
check "the other two serve" poll run 2 'echo new >"/srv/a b/key"'
check "the first machine boots" boot_machine 1
check "the first machine has the file after its boot" poll is new on 1 cat /mnt/kv/key

# ---- The first machine loses its data

check "its data is lost" run 1 'systemctl stop huffleraft
	rm -r /var/lib/huffleraft/default; systemctl start huffleraft'
on 2 huffctl invite >"$WORK/line" 2>/dev/null
check "it is not added twice" exits_with 1 "another member has" join 1
check "the unit runs again after the refused join" on 1 systemctl is-active huffleraft
check "it is removed" poll on 2 huffctl member remove 10.0.0.1:8740
check "it joins again" join 1
check "the machine that joined again has the file" is new on 1 cat /mnt/kv/key
check "under systemd" on 1 systemctl is-active huffleraft

for i in 1 2 3; do
	check "machine $i shuts down" shut_down "$i"
done
finish
