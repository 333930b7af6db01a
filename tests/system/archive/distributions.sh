#!/bin/sh
#
# Imitates on Debian what other distributions do differently: SUSE's separate
# /usr/local, and RHEL's sudo and system call filter.

. "$(dirname "$0")/../../integration/lib/lib.sh"
. "$(dirname "$0")/../package/machine_lib.sh"
. "$(dirname "$0")/archive_lib.sh"

UNITS=/etc/systemd/system
# The calls since Linux 5.1 that the programs or their libraries may use.
NEW_CALLS='clone3 close_range faccessat2 fsconfig fsmount fsopen move_mount open_tree openat2'

run() {
	on 1 sh -ec "$1"
}

as_under_sudo() {
	on 1 env PATH=/sbin:/bin:/usr/sbin:/usr/bin "$@"
}

restarts_and_reloads() {
	is value run 'systemctl daemon-reload; systemctl restart huffleraft
		systemctl reload huffleraft; cat /mnt/kv/key'
}

must "a machine boots" create_machine 1 base
check "it has the archive" unpack amd64 "$WORK/root1/archive"

# ---- A PATH without /usr/local/bin ----
check "install.sh says how to call huffctl" \
	exits_with 0 /usr/local/bin/huffctl as_under_sudo /archive/install.sh
check "that creates a cluster" as_under_sudo /usr/local/bin/huffctl init
check "it stores a file" run 'echo value >/mnt/kv/key'

# ---- A systemd that does not know newer calls or specifiers ----
printf '%s\n' '[Service]' "SystemCallFilter=~$NEW_CALLS" |
	write_file 1 "$UNITS/huffleraft.service.d/test.conf"
check "the node works under an old filter" restarts_and_reloads
documented "Use a systemd credential" | write_file 1 "$UNITS/huffleraft.service.d/test.conf"
run 'sed -i.old /token/d /etc/huffleraft/huffleraft.conf'
check "the node works with the token as a credential" restarts_and_reloads
run "rm -r $UNITS/huffleraft.service.d; cd /etc/huffleraft; mv *.old huffleraft.conf"

# ---- A separate /usr/local ----
check "no unit is in /etc yet" is "" on 1 find "$UNITS" -type f -name 'huffleraft*'
check "init has enabled the backups" on 1 systemctl is-enabled huffleraft-backup.timer
# With noauto, it is mounted only if the units ask for it.
check "/usr/local becomes a mount" run 'systemctl stop huffleraft
	mv /usr/local /local; mkdir /usr/local
	echo "/local /usr/local none bind,noauto" >>/etc/fstab; mount /usr/local'
check "the archive is installed again" on 1 /archive/install.sh
check "the machine reboots" eval 'shut_down 1 && boot_machine 1'
check "the node has started" is value on 1 cat /mnt/kv/key
check "the backup timer has started" on 1 systemctl is-active huffleraft-backup.timer

check "an upgrade names an edited unit" exits_with 0 "own $UNITS/huffleraft@.service" run "
	echo '# edited' >>$UNITS/huffleraft@.service
	sed -i '1i # upgraded' /archive/root/usr/local/lib/systemd/system/*
	/archive/install.sh"
check "an upgrade replaces only unedited units" is "$UNITS/huffleraft@.service" \
	run "grep -L upgraded $UNITS/huffleraft*"
check "the archive is uninstalled" on 1 /archive/install.sh --uninstall
check "the node has stopped" not on 1 grep fuse.huffleraft /proc/mounts
check "only the edited unit is left" is "$UNITS/huffleraft@.service" \
	on 1 find /etc/systemd /usr/local -name '*huff*'

check "the archive is installed afresh" run '/archive/install.sh; systemctl enable huffleraft'
check "the machine reboots" eval 'shut_down 1 && boot_machine 1'
check "the node has started" is value on 1 cat /mnt/kv/key
check "the machine shuts down" shut_down 1

finish
