#!/bin/sh
#
# Runs the unit with a data disk that systemd mounts late, and follows the advice of each
# message. The disk is the directory /disk, which fstab mounts elsewhere.
#
# Usage: late_disk_unit.sh [SCENARIO...]

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/systemd_lib.sh"

DEFAULT=/var/lib/huffleraft/default
WARNING="huffleraft.service can start before its data disk is mounted"

run() {
	on 1 sh -ec "$1"
}

# set_fstab DIR OPTIONS
set_fstab() {
	echo "/disk $1 none bind,$2" | write_file 1 /etc/fstab && run 'systemctl daemon-reload'
}

# set_unit LINE: does what "systemctl edit huffleraft" would.
set_unit() {
	printf '[Unit]\n%s\n' "$1" |
		write_file 1 /etc/systemd/system/huffleraft.service.d/override.conf &&
		run 'systemctl daemon-reload'
}

list_disk() {
	run 'find /disk -type f -exec cksum {} + | sort'
}

has_old_key() {
	is old on 1 cat /mnt/kv/key
}

warns() {
	exits_with 1 "$WARNING" on 1 huffctl doctor
}

# is_quiet DIR OPTIONS [UNIT-LINE]
is_quiet() {
	set_fstab "$1" "$2" && set_unit "${3:-}" && on 1 huffctl doctor
}

# warns_of DIR OPTIONS [UNIT-LINE]
warns_of() {
	set_fstab "$1" "$2" && set_unit "${3:-}" && warns
}

# ---- A boot -----------------------------------------------------------

# The disk appears when the test creates /run/spun-up.
add_slow_disk() {
	write_file 1 /etc/systemd/system/spin-up.service <<-END || return 1
		[Unit]
		DefaultDependencies=no
		[Service]
		Type=oneshot
		RemainAfterExit=yes
		ExecStart=/bin/sh -c 'until [ -e /run/spun-up ]; do sleep 0.1; done'
	END
	set_fstab /srv/data nofail,x-systemd.requires=spin-up.service && spin_up
}

spin_up() {
	run 'touch /run/spun-up; systemctl start /srv/data'
}

# A boot does not end while it waits for the disk.
has_booted() {
	on "$1" systemctl is-active --quiet basic.target network-online.target 2>/dev/null
}

reboot() {
	shut_down 1 && boot_machine 1
}

boot() {
	must "the machine has a slow disk" add_slow_disk
	must "a node has a key there" run 'huffctl init --no-backup --data-dir /srv/data/kv; echo old >/mnt/kv/key'
	must "the machine reboots" reboot
	must "the node starts without its disk" poll run 'systemctl is-active huffleraft'
	before=$(list_disk)
	check "doctor warns of the boot order while the disk is missing" warns
	must "the disk is mounted" spin_up
	check ".health advises a restart for a late disk" \
		poll run 'grep "^data-missing: .*mounted late, restart" /mnt/kv/.health'
	check "doctor warns of the boot order while the node runs below the disk" warns
	check "doctor does not blame data-dir for a late disk" not grep "Correct data-dir" "$WORK/captured"
	must "the node stops" run 'systemctl stop huffleraft'
	check "the unit leaves a late disk unchanged" is "$before" list_disk
	must "the node restarts" run 'systemctl restart huffleraft'
	check "the restarted unit serves the late disk" has_old_key

	check "doctor warns of the boot order on a healthy node" warns
	must "doctor's line is added" set_unit "$(grep -o 'RequiresMountsFor=.*' "$WORK/captured")"
	check "doctor's line ends its warning" on 1 huffctl doctor
	must "the machine reboots" reboot
	check "with doctor's line, the unit waits for the disk" \
		run 'sleep 2; systemctl list-jobs | grep "huffleraft.service .*waiting"'
	must "the disk is mounted" spin_up
	check "with doctor's line, a boot serves the late disk" poll has_old_key
}

# ---- What doctor accepts ----------------------------------------------

orders() {
	at=/srv/my-data
	must "a node has its data on the disk" \
		run "mount --mkdir --bind /disk $at; huffctl init --no-backup --data-dir $at/kv"
	check "doctor accepts a machine without fstab" on 1 huffctl doctor
	check "doctor warns of a disk with nofail" warns_of "$at" nofail
	check "doctor warns of a mount point with a final slash" warns_of "$at/" nofail
	check "doctor warns if the unit waits for a similar name" warns_of "$at" nofail "RequiresMountsFor=${at}2"
	check "doctor accepts a disk that the boot waits for" is_quiet "$at" defaults
	check "doctor accepts an automount" is_quiet "$at" nofail,x-systemd.automount
	check "doctor ignores a disk with a similar name" is_quiet /srv/my nofail
	check "doctor ignores nofail on the root file system" is_quiet / nofail
	check "doctor accepts RequiresMountsFor" is_quiet "$at" nofail "RequiresMountsFor=$at"
	check "doctor accepts After" is_quiet "$at" nofail 'After=srv-my\x2ddata.mount'
	check "doctor accepts an order in fstab" is_quiet "$at" nofail,x-systemd.before=huffleraft.service

	must "the disk needs the network" set_fstab "$at" _netdev
	must "it is mounted again" run "systemctl stop huffleraft; umount $at; mount $at; systemctl start huffleraft"
	check "doctor warns of a disk with _netdev" warns_of "$at" _netdev
	check "doctor accepts an order through a target" is_quiet "$at" _netdev After=remote-fs.target
}

# ---- A disk that init or join has systemd mount -----------------------

# Leaves a node on the unmounted disk, as on a machine that was installed again.
leave_old_node() {
	set_fstab "$DEFAULT" nofail &&
		run "systemctl start $DEFAULT; huffctl init --no-backup; echo old >/mnt/kv/key
			systemctl disable --now huffleraft; mv /etc/huffleraft /etc/old; umount $DEFAULT"
}

old_node_serves() {
	run 'rm -rf /etc/huffleraft; mv /etc/old /etc/huffleraft; systemctl restart huffleraft' &&
		has_old_key
}

init_backs_out() {
	exits_with 1 "a disk was mounted over $DEFAULT" on 1 huffctl init
}

joins() {
	on 2 huffctl invite | on 1 huffctl join --no-backup
}

start_other_cluster() {
	new_machine 2 && on 2 huffctl init --no-backup
}

failed_init() {
	must "the disk has an old node" leave_old_node
	before=$(list_disk)
	must "the unit cannot start" set_unit "$(printf '[Service]\nExecStartPre=/bin/false')"
	check "a failed init names the disk that the unit has mounted" init_backs_out
	check "a failed init leaves an old node's disk unchanged" is "$before" list_disk
	must "the unit is repaired" set_unit ""
	check "the old node has its key after a failed init" old_node_serves
}

old_init() {
	must "the disk has an old node" leave_old_node
	check "init does not report an old cluster as new" init_backs_out
	check "a repeated init refuses the old node's disk" exits_with 2 "is not empty" on 1 huffctl init
	check "the old node has its key after init has started it" old_node_serves
}

empty_init() {
	must "the disk is empty" set_fstab "$DEFAULT" nofail
	check "init names the empty disk that the unit has mounted" init_backs_out
	check "a repeated init uses the empty disk" run 'huffctl init --no-backup; ls /disk/identity'
	check "doctor accepts nofail for the default directory" on 1 huffctl doctor
}

failed_join() {
	must "another cluster runs" start_other_cluster
	must "the disk has an old node" leave_old_node
	must "its address is corrupt" run 'mv /disk/address /address; echo x >/disk/address'
	before=$(list_disk | grep -v LOCK)
	check "a failed join names the disk that the unit has mounted" fails_with "disk was mounted over" joins
	check "a failed join leaves an old node's disk unchanged" is "$before" eval 'list_disk | grep -v LOCK'
	must "the address is repaired" run 'mv /address /disk/address'
	check "the old node has its key after a failed join" old_node_serves
}

old_join() {
	must "another cluster runs" start_other_cluster
	must "the disk has an old node" leave_old_node
	check "join does not report an old cluster as joined" exits_with 1 "holds another cluster" joins
	check "the old node has its key after join has started it" old_node_serves
}

empty_join() {
	must "another cluster runs" start_other_cluster
	must "the disk is empty" set_fstab "$DEFAULT" nofail
	check "join succeeds with an empty disk that the unit mounts" joins
	check "the joined node has its data on the disk" run 'ls /disk/identity'
}

[ $# != 0 ] || set -- boot orders failed_init old_init empty_init failed_join old_join empty_join
for scenario; do
	must "a machine boots" new_machine 1
	must "it has a disk" run 'mkdir -m 700 /disk'
	"$scenario"
	for machine in "$WORK"/nspawn*; do
		must "a machine is removed" lose_machine "${machine##*nspawn}"
	done
done

finish
