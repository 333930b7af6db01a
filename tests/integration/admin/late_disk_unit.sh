#!/bin/sh
#
# Runs the unit with a data disk that systemd mounts late, and follows the advice of each
# message. The disk is the directory /disk, which fstab mounts elsewhere.
#
# Usage: late_disk_unit.sh [SCENARIO...]

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/systemd_lib.sh"

CALL_LIMIT=$((CALL_LIMIT + 60)) # init and join wait a minute for a disk.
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

# joins [OPTION...]
joins() {
	on 2 huffctl invite | on 1 huffctl join --no-backup "$@"
}

start_other_cluster() {
	new_machine 2 && on 2 huffctl init --no-backup
}

# spares_old_node NAME COMMAND...
spares_old_node() {
	before=$(list_disk) name=$1
	shift
	check "$name refuses an old node's unmounted disk" exits_with 2 "$DEFAULT is not empty" "$@"
	check "$name leaves an old node's disk unchanged" is "$before" list_disk
}

old_init() {
	must "the disk has an old node" leave_old_node
	must "the unit cannot start" set_service ExecStartPre=/bin/false
	spares_old_node init on 1 huffctl init
	must "the unit is repaired" set_unit ""
	check "the old node has its key after init" old_node_serves
}

old_join() {
	must "another cluster runs" start_other_cluster
	must "the disk has an old node" leave_old_node
	must "the old node cannot start" run 'mv /disk/address /address; echo corrupt >/disk/address'
	spares_old_node join joins
	must "the old node is repaired" run "mv /address /disk/address; umount $DEFAULT"
	spares_old_node "join --replace" joins --replace
	check "the old node has its key after join" old_node_serves
}

empty_init() {
	must "the disk is dead" run "echo dead $DEFAULT deadfs nofail >/etc/fstab; systemctl daemon-reload"
	check "init fails if the unit's disk cannot be mounted" \
		exits_with 1 "cannot be mounted; nothing was changed" on 1 huffctl init --no-backup
	must "the disk is empty" set_fstab "$DEFAULT" nofail
	check "a repeated init uses the unit's unmounted disk" run 'huffctl init --no-backup; ls /disk/identity'
	check "doctor accepts nofail for the default directory" on 1 huffctl doctor
}

slow_disk() {
	must "another cluster runs" start_other_cluster
	must "the machine has a slow disk" add_slow_disk
	must "the disk spins down" run 'rm /run/spun-up; systemctl stop /srv/data spin-up'
	must "the unit requires it" set_unit RequiresMountsFor=/srv/data
	check "init stops waiting for a disk that does not appear" \
		exits_with 1 "within a minute; nothing was changed" on 1 huffctl init --data-dir /srv/data/kv
	check "join stops waiting for a disk that does not appear" \
		exits_with 1 "within a minute; nothing was changed" joins --data-dir /srv/data/kv
	check "init waits for a disk that appears after some seconds" \
		run '(sleep 5; touch /run/spun-up) & huffctl init --data-dir /srv/data/kv; ls /disk/kv/identity'
}

empty_join() {
	must "another cluster runs" start_other_cluster
	must "the disk is empty" set_fstab "$DEFAULT" nofail
	check "join uses the unit's unmounted disk" eval 'joins && run "ls /disk/identity"'
}

# ---- A disk that is mounted during a command --------------------------

# set_service LINE
set_service() {
	set_unit "$(printf '[Service]\n%s' "$1")"
}

# once_voting COMMAND: prints a line for the unit.
once_voting() {
	echo "ExecStartPost=sh -c 'until grep -qx \"voters: 2\" /mnt/kv/.status; do sleep 0.1; done; $1'"
}

cluster_writes() {
	poll on 2 sh -c 'echo new >/mnt/kv/key' && is new on 1 cat /mnt/kv/key
}

new_line() {
	must "another cluster runs" start_other_cluster
	must "fstab has a line that systemd has not read" run "echo /disk $DEFAULT none bind,nofail >/etc/fstab"
	check "join uses a disk that is new in fstab" eval 'joins && run "ls /disk/identity"'
	check "the cluster writes after a join with a disk that is new in fstab" cluster_writes
	must "a third voter joins" eval 'new_machine 3 && on 2 huffctl invite | on 3 huffctl join --no-backup'
	must "the machine is reinstalled" eval 'lose_machine 1 && new_machine 1'
	must "fstab has the line again" run "mkdir -m 700 /disk; echo /disk $DEFAULT none bind,nofail >/etc/fstab"
	must "the unit cannot start" set_broken_unit
	check "join --replace says that a voter is stopped if the unit fails" \
		exits_with 1 "may count it as a voter" joins --replace
	must "the unit is repaired" set_unit ""
	check "a repeated join --replace starts the voter on its disk" eval 'joins --replace && run "ls /disk/identity"'
}

# Unlike set_unit, it does not make systemd read fstab.
set_broken_unit() {
	printf '[Service]\nExecStartPre=/bin/false\n' |
		write_file 1 /etc/systemd/system/huffleraft.service.d/override.conf
}

empty_at_start() {
	must "another cluster runs" start_other_cluster
	must "the unit mounts the disk itself" set_service "ExecStartPre=mount --bind /disk $DEFAULT"
	check "join uses an empty disk that the unit mounts" eval 'joins && run "ls /disk/identity"'
	check "the cluster writes after a join with a disk that the unit mounts" cluster_writes
}

failure_after_start() {
	must "another cluster runs" start_other_cluster
	must "the unit mounts the disk, and fails once the node votes" \
		set_service "$(printf '%s\n' "ExecStartPre=mount --bind /disk $DEFAULT" "$(once_voting false)")"
	check "join says how to start a voter that has failed on a late disk" \
		exits_with 1 "If it was empty, repeat the command" joins
	must "the unit is repaired" set_unit ""
	check "a repeated join starts the voter on the late disk" eval 'joins && cluster_writes'
}

old_at_start() {
	must "another cluster runs" start_other_cluster
	must "the disk has an old node" eval 'leave_old_node && run "rm /etc/fstab"'
	must "the unit mounts the disk itself" set_service "ExecStartPre=mount --bind /disk $DEFAULT"
	check "join refuses an old node on a disk that the unit mounts" exits_with 1 "first unmount that disk" joins
	check "join does not call an old stand-alone node a voter" not grep voter "$WORK/captured"
	check "the old node has its key after the unit has mounted it" old_node_serves
}

old_member_at_start() {
	must "another cluster runs" start_other_cluster
	must "a third cluster runs" eval 'new_machine 3 && on 3 huffctl init --no-backup'
	must "the disk has a member of it" run "mount --mkdir --bind /disk $DEFAULT
		echo $(on 3 huffctl invite 2>&1 | grep -o 'huffleraft1[^ ]*') | huffctl join --no-backup
		systemctl disable --now huffleraft; mv /etc/huffleraft /etc/old; umount $DEFAULT"
	must "the unit mounts that member's data and configuration" \
		set_service "ExecStartPre=sh -c 'mount --bind /disk $DEFAULT; mount --bind /etc/old /etc/huffleraft'"
	check "join does not take another cluster's member for the new node" exits_with 1 "first unmount that disk" joins
	check "join says that it has stopped another cluster's voter" grep "as a voter" "$WORK/captured"
}

covered_voter() {
	must "another cluster runs" start_other_cluster
	must "the disk is mounted once the node votes" set_service "$(once_voting "mount --bind /disk $DEFAULT")"
	check "join says what a stopped voter does to its cluster" exits_with 1 "with two voters it has no quorum" joins
	check "join does not advise to delete a stopped voter" not grep -e --force "$WORK/captured"
	must "the disk is unmounted" eval 'set_unit "" && run "umount $DEFAULT"'
	check "a repeated join starts the stopped voter" joins
	check "the cluster writes after the repeated join" cluster_writes
}

late_leave() {
	must "the disk has an old node" eval 'leave_old_node && run "rm /etc/fstab; systemctl daemon-reload"'
	must "a new node runs" on 1 huffctl init
	write_file 1 /wrapper/systemctl <<-END
		#!/bin/sh
		case \$* in disable*.timer) mount --bind /disk $DEFAULT ;; esac
		exec /bin/systemctl "\$@"
	END
	before=$(list_disk)
	check "leave notices a disk that is mounted while it disables the timer" exits_with 1 "was replaced meanwhile" \
		run 'chmod +x /wrapper/systemctl; PATH=/wrapper:$PATH huffctl leave --yes'
	check "leave erases no disk that is mounted while it disables the timer" is "$before" list_disk
	check "leave finishes once that disk is unmounted" run "umount $DEFAULT; huffctl leave --yes"
}

[ $# != 0 ] || set -- boot orders old_init old_join empty_init slow_disk empty_join \
	new_line empty_at_start failure_after_start old_at_start old_member_at_start covered_voter late_leave
for scenario; do
	must "a machine boots" new_machine 1
	must "it has a disk" run 'mkdir -m 700 /disk'
	"$scenario"
	for machine in "$WORK"/nspawn*; do
		must "a machine is removed" lose_machine "${machine##*nspawn}"
	done
done

finish
