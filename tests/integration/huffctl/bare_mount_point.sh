#!/bin/sh
#
# Checks that an account gets an error, and no empty directory, while a node is stopped: after
# huffctl init and join, after the script of the units, and after the manual's commands.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/docs_lib.sh"
. "$(dirname "$0")/../lib/setup_lib.sh"

need_fuse
[ "$(id -u)" = 0 ] || skip_all "another account needs root"
umask 022
chmod 755 "$WORK"
PROTECT=$DOCS/../packaging/systemd/protect-mountpoint.sh

is_closed() {
	fails_with "Permission denied" as_nobody ls "$1" && fails_with "Permission denied" as_nobody cat "$1/key"
}

has_mode() {
	is "$1" limit stat -c %a "$2"
}

# paste_on DIR HEADING [N]: runs the first line of the manual's block on that mount point.
paste_on() {
	dir=$1
	shift
	commands=$(documented "$@" | sed -E "s,/mnt/kv|/srv/shared/kv,$dir,g; q") && in_shell sh "${commands:?}"
}

mkdir "$WORK/own"
must "a cluster is created" init_node 1
must "a node joins on a directory that exists" join_node 2 --mount "$WORK/own"
track_mount "$WORK/own"
check "an account reads the mount of a running node" as_nobody ls "$WORK/own"
must "the second node stops" stop_daemon "$WORK/n2/node.data"
check "join has closed the mount point" is_closed "$WORK/own"
must "join starts the node again" join_node 2 --mount "$WORK/own"
check "a repeated join works on a running node" join_node 2 --mount "$WORK/own"

M1=$(mount_of 1)
must "the script runs on a running node" limit "$PROTECT" "$M1"
paste_on "$M1" "Protect the mount point" >/dev/null 2>&1
must "the guide to containers is pasted on a running node" paste_on "$M1" "Run a node on each machine"
check "nothing has changed the mode of the cluster's root" has_mode 755 "$M1"

must "the second node leaves" poll finds_leader_idle 2
check "leave opens the mount point" has_mode 755 "$WORK/own"
must "the first node stops" stop_daemon "$WORK/n1/node.data"
check "init has closed the mount point" is_closed "$M1"
check "root can delete the stopped node's files" rm -r "$WORK/n1"

must "the guide to containers is pasted" paste_on "$WORK/container/kv" "Run a node on each machine"
check "the guide to containers closes the mount point" is_closed "$WORK/container/kv"

mkdir "$WORK/ramfs"
must "a file system without the immutable flag is mounted" mount -t ramfs -o mode=755 ramfs "$WORK/ramfs"
track_mount "$WORK/ramfs"
must "the script covers a directory" limit "$PROTECT" "$WORK/ramfs/kv"
track_mount "$WORK/ramfs/kv"
check "the script's cover is closed" is_closed "$WORK/ramfs/kv"

if create_disk 8 "$WORK/disk" >/dev/null 2>&1; then
	cd "$WORK/disk" && mkdir immutable by_hand used && : >used/file && chattr +i immutable by_hand && cd / || exit 1
	for name in new immutable; do
		must "the script runs" limit "$PROTECT" "$WORK/disk/$name"
		check "the script closes a directory that was $name" is_closed "$WORK/disk/$name"
		check "root cannot write to a directory that was $name" fails_with "not permitted" mkdir "$WORK/disk/$name/d"
	done
	must "the script runs" limit "$PROTECT" "$WORK/disk/used"
	check "the script keeps the mode of a directory with files" has_mode 755 "$WORK/disk/used"
	must "the guide is pasted" paste_on "$WORK/disk/by_hand" "Protect the mount point"
	check "the guide closes a directory that is immutable already" is_closed "$WORK/disk/by_hand"
	must "the guide's way out is pasted" paste_on "$WORK/disk/by_hand" "Protect the mount point" 2
	check "the guide opens the directory again" as_nobody ls "$WORK/disk/by_hand"
else
	skip "the immutable flag" "no loop device can be mounted here"
fi

finish
