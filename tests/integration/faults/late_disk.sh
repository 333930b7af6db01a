#!/bin/sh
#
# Mounts the disk of an old node over a data directory that is in use. The disk's files
# must stay as they are, and a node that then starts on the disk must have its key.
# admin/late_disk_unit.sh has the cases that need systemd.
#
# Usage: late_disk.sh STRIDE [SCENARIO...]
#
# The scenarios `starting` and `offline` mount the disk at every STRIDE-th step of a start
# or a command. The others ignore STRIDE.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/copied_data_lib.sh"
. "$(dirname "$0")/../lib/embedded_lib.sh"

need_fuse
[ "$(id -u)" = 0 ] || skip_all "this needs root"
STRIDE=$1
shift
NODE_OPTIONS="$RELAXED_OPTIONS --disk-reserve 1M"
# The disk belongs to node 2, so that node 1 can lead another cluster.
export LATE_DISK="$WORK/disk" LATE_TARGET="$WORK/d2" LATE_DATA LATE_STEP
PREFIX=

prefix_of() {
	echo "$PREFIX"
}

# ---- The disk ---------------------------------------------------------

writes() {
	in_shell sh 'echo "$2" >"$1"' "$WORK/m2/key" "$1"
}

# fill I SIZE: writes that much through node I. A segment of the Raft log has 4 MiB.
fill() {
	in_shell sh 'head -c "$2" /dev/zero >"$1/big"' "$WORK/m$1" "$2"
}

start_alone() {
	start_again 2 --bootstrap "$@"
}

# Saves a backup, and two data directories that are named after their databases.
prepare_old_data() {
	start_alone && writes old && ctl_on 2 snapshot save "$WORK/backup" && stop_node_of 2 &&
		copy_data d2 db-1 && ctl recover --yes --data-dir "$WORK/d2" && start_alone &&
		stop_node_of 2 && mv "$WORK/d2" "$WORK/db-2"
}

# reset [DATA]: ends all nodes, and leaves that old data on the unmounted disk.
reset() {
	killed=$(ls "$WORK/pids")
	kill_all
	for process in $killed; do
		poll has_ended "$process" || return 1
	done
	unmount_all
	PREFIX='' LISTED=. LATE_DATA=$WORK/d2 CONFIG=$WORK/setup/node.conf
	rm -rf "$WORK"/d? "$WORK"/n?.pid "$WORK/setup" && mkdir "$WORK/d2" &&
		copy_data "${1:-db-1}" disk && list_disk >"$WORK/listing"
}

list_disk() (
	cd "$LATE_DISK" && find "$LISTED" -printf '%p %T@\n' -type f -exec cksum {} + | sort
)

cover() {
	mount --bind "$LATE_DISK" "$WORK/d2"
}

disk_is_unchanged() {
	list_disk | diff "$WORK/listing" -
}

disk_is_intact() {
	disk_is_unchanged && start_again 2 && holds "$WORK/m2/key" old && stop_node_of 2
}

# at_steps DATA COMMAND: repeats the command, which preloads latemount.so, until it ends
# before the step of the mount.
at_steps() {
	LATE_STEP=1
	while reset "$1" && "$2" >"$WORK/step" 2>&1; do
		if ! is_mounted "$WORK/d2"; then
			[ "$LATE_STEP" -gt 1 ]
			return
		fi
		disk_is_intact >"$WORK/step" 2>&1 || break
		LATE_STEP=$((LATE_STEP + STRIDE))
	done
	echo "at step $LATE_STEP:"
	cat "$WORK/step"
	return 1
}

# ---- A daemon ---------------------------------------------------------

start_and_stop() {
	PREFIX="env LD_PRELOAD=$TOOLS/latemount.so"
	launch_node 2 --bootstrap
	PREFIX=
	poll_while_running 2 is_mounted "$WORK/m2" && stop_node_of 2
}

starting() {
	check "a starting daemon leaves a late disk intact" at_steps db-1 start_and_stop
	check "a starting daemon leaves a late disk's db-2 intact" at_steps db-2 start_and_stop
}

# start_busy [OPTION...]: leaves node 2 just before the end of a segment.
start_busy() {
	start_alone "$@" && writes new && fill 2 3900K && poll test -e "$WORK/d2/log/spare"
}

# The write fails if the node notices the disk first.
write_on() {
	fill 2 8M
	node_becomes 2 quarantined
}

busy() {
	advice="if the disk with its data was mounted late, restart"
	must "a daemon is busy" start_busy --keep-mount
	must "the disk is mounted" cover
	check "a busy daemon notices a late disk" write_on
	check ".health advises a restart for a late disk" health_is 2 "data-missing: .*$advice"
	check "a refused reload advises a restart for a late disk" fails_with "$advice" ctl_on 2 reload
	check ".stale has the files that a late disk hides" holds "$WORK/m2/.stale/key" new
	must "the daemon is unmounted" unmount "$WORK/m2"
	NODE_PID=$(pid_of 2)
	check "a daemon below a late disk exits after an unmount" ends_with 0
	check "a busy daemon leaves a late disk intact" disk_is_intact
	must "the disk is unmounted" unmount "$WORK/d2"
	check "a daemon starts on the data that a late disk has hidden" start_again 2
	check "the data that a late disk has hidden has its key" holds "$WORK/m2/key" new
}

uncovered() {
	must "the disk is mounted" cover
	must "another covers it" mount -t tmpfs tmpfs "$WORK/d2"
	must "a daemon is busy" start_busy
	must "its disk is unmounted" umount -l "$WORK/d2"
	check "a busy daemon notices a lazy unmount" write_on
	must "the daemon stops" stop_node_of 2
	check "a busy daemon leaves intact the data that a lazy unmount uncovers" disk_is_intact
}

removed() {
	must "two nodes start" start_cluster 2
	must "node 2 is removed" ctl_on 1 member remove n2
	must "it knows that" node_becomes 2 removed
	must "the disk is mounted" cover
	must "the nodes stop" stop_cluster
	check "a removed daemon does not mark a late disk as removed" disk_is_intact
}

survives_own_mount() {
	start_alone --keep-mount && mount --bind "$WORK/d2" "$WORK/d2" && writes new &&
		ctl_on 2 reload && fill 2 8M && unmount "$WORK/d2" && writes newer && stop_node_of 2 &&
		start_again 2 && holds "$WORK/m2/key" newer
}

own_mount() {
	check "a node keeps working when its directory is mounted over itself" survives_own_mount
}

# ---- A node of the library --------------------------------------------

# Joins node 2 to node 1 as a node of the library.
start_library() {
	start_cluster 1 && PREFIX=${1:-} && start_embedded_node 2 && is ok call set key new &&
		poll test -e "$WORK/d2/log/spare"
}

library_finds_disk_intact() {
	stop_embedded_node && kill_node_of 1 && disk_is_unchanged &&
		printf 'wait\nget key\n' |
		limit "$TOOLS/library_node" "$WORK/d2" "$(address_of 2)" "$(address_of 1)" | grep ^old
}

library() {
	must "a library node starts" start_library
	must "it is busy" fill 1 3900K
	must "the disk is mounted" cover
	timeout "$CALL_LIMIT" dd if=/dev/zero of="$WORK/m1/big" bs=1M count=8 2>/dev/null &
	track_pid "$!"
	check "a busy library node notices a late disk" poll grep -q data-missing "$WORK/n2.log"
	check "a busy library node leaves a late disk intact" library_finds_disk_intact
}

without_proc() {
	echo 'mount -t tmpfs tmpfs /proc && exec "$@"' >"$WORK/hide_proc"
	check "a library node works without /proc" start_library \
		"unshare --mount sh $WORK/hide_proc env LD_LIBRARY_PATH=$TOOLS/../../cluster"
	LISTED=db-1 # Its other files are not protected.
	list_disk >"$WORK/listing"
	must "the disk is mounted" nsenter --mount --target "$EMBEDDED" mount --bind "$LATE_DISK" "$WORK/d2"
	must "the node stops" stop_embedded_node
	check "the stop of a node without /proc leaves a late disk's database unchanged" disk_is_unchanged
}

# ---- huffctl ----------------------------------------------------------

late_ctl() {
	limit env LD_PRELOAD="$TOOLS/latemount.so" "$HUFFCTL" "$@" --data-dir "$LATE_DATA"
}

restore() {
	late_ctl snapshot restore "$WORK/backup"
}

recover() {
	copy_data db-1 d2 && rm "$WORK/d2/LOCK" && late_ctl recover --yes
}

offline() {
	check "snapshot restore leaves a late disk intact" at_steps db-1 restore
	check "recover leaves a late disk intact" at_steps db-2 recover
}

# backs_out init|join [OPTION...]: also removes the new node.
backs_out() {
	LATE_STEP=3
	advice="first unmount that disk, and then run: huffctl leave --config $CONFIG --force"
	# A node that may have become a voter gets other advice; see admin/late_disk_unit.sh.
	[ "$1" = init ] || advice="unmount that disk"
	exits_with 1 "$advice" late_ctl "$@" --config "$CONFIG" --listen "$(address_of 2)" &&
		poll not pgrep -f -- "--config $CONFIG" && disk_is_intact && unmount_all &&
		ctl leave --config "$CONFIG" --force --yes && is "" ls -A "$LATE_DATA"
}

init() {
	check "init leaves a late disk intact" backs_out init
	must "the disk is prepared" reset
	check "init --restore leaves a late disk intact" backs_out init --yes --restore "$WORK/backup"
}

invite() {
	start_cluster 1 --cluster-token-file "$WORK/token" && ctl_on 1 invite >"$WORK/invitation"
}

join() {
	must "there is a token" sh -c 'umask 077; echo 0123456789abcdef >"$0"' "$WORK/token"
	must "a cluster has an invitation" invite
	check "join leaves a late disk intact" backs_out join <"$WORK/invitation"
	must "the disk has a configuration" prepare_parent
	must "a cluster has an invitation" invite
	check "join leaves intact a late disk on a parent directory" backs_out join <"$WORK/invitation"
}

leave() {
	LATE_STEP=1
	must "another node is stopped" copy_data db-2 d2
	check "leave refuses to erase a late disk" exits_with 1 "was replaced meanwhile" \
		late_ctl leave --force --yes --config "$CONFIG"
	check "leave leaves a late disk intact" disk_is_intact
}

# The disk will cover the configuration too, and has no directory for the data.
prepare_parent() {
	reset && echo old >"$LATE_DISK/node.conf" && list_disk >"$WORK/listing" &&
		LATE_DATA=$WORK/d2/data CONFIG=$WORK/d2/node.conf
}

parent() {
	must "the disk has a configuration" prepare_parent
	check "init leaves intact a late disk on a parent directory" backs_out init --yes --restore "$WORK/backup"
	must "the disk has a configuration" prepare_parent
	must "another node is stopped" copy_data db-2 d2/data
	echo "data-dir = $LATE_DATA" >"$CONFIG"
	LATE_STEP=1
	check "leave notices a late disk on a parent directory" exits_with 1 "was replaced meanwhile" \
		late_ctl leave --force --yes --config "$CONFIG"
	check "leave leaves intact a late disk on a parent directory" disk_is_intact
}

# leave_after COMMAND...: runs the command while leave waits for its confirmation.
leave_after() {
	rm -f "$WORK/plan"
	echo "data-dir = $LATE_DATA" >"$CONFIG"
	{ poll grep -qs "This will" "$WORK/plan" >&2 && "$@" && echo y; } |
		limit script -qefc "'$HUFFCTL' leave --force --config '$CONFIG'" "$WORK/plan" &&
		[ ! -e "$CONFIG" ]
}

confirming() {
	CONFIG=$WORK/node.conf
	check "leave does not take a deleted data directory for a hidden one" leave_after rm -r "$WORK/d2"
	check "leave does not take an edited configuration for a late disk" leave_after sed -i 1p "$CONFIG"
	must "the disk has a configuration" prepare_parent
	check "leave without data notices a late disk" exits_with 1 "was replaced meanwhile" leave_after cover
	check "leave without data leaves a late disk intact" disk_is_intact
}

track_mount "$WORK/d2"
track_mount "$WORK/setup/node.mount"
must "an old node leaves its data" prepare_old_data
if [ $# = 0 ]; then
	set -- busy uncovered removed own_mount library confirming
	# A sanitizer needs /proc, and allows no preloaded library.
	[ -n "$SANITIZER" ] || set -- "$@" without_proc starting offline init join leave parent
fi
for scenario; do
	must "the disk is prepared" reset
	"$scenario"
	cat "$WORK/n2.log" >>"$WORK/logs"
done
check "no node's log shows a path in /proc" not grep /proc/ "$WORK/logs"

finish
