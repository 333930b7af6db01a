#!/bin/sh
#
# Checks that replacing a dead mount never uncovers the directory below it: with
# private and shared mount propagation, with and without MOVE_MOUNT_BENEATH, and
# when the new start fails.
#
# Usage: dead_mount.sh RESTARTS PART...
#   PART  native, old_kernel, failed_starts, unfinished_start, directory_below or orphaned_start

. "$(dirname "$0")/../lib/lib.sh"

need_fuse
RESTARTS=$1
shift
HELPER=$(cd "$(dirname "$0")/../lib" && pwd)/dead_mount.py

# new_parent NAME PROPAGATION: creates a file system that holds the mount point.
# A slave mount of it stands for the mount namespace of a service.
new_parent() {
	PARENT=$WORK/$1
	MNT=$PARENT/mnt
	mkdir "$PARENT" "$PARENT-slave" &&
		mount -t tmpfs tmpfs "$PARENT" && track_mount "$PARENT" &&
		mount "--make-$2" "$PARENT" && mkdir "$MNT" &&
		mount --bind "$PARENT" "$PARENT-slave" &&
		track_mount "$PARENT-slave" &&
		mount --make-slave "$PARENT-slave"
}

mounts_at() {
	grep -cF " $1 " /proc/self/mountinfo || :
}

has_at_most() {
	echo "$(mounts_at "$2") mounts at $2"
	[ "$(mounts_at "$2")" -le "$1" ]
}

start_probe() {
	rm -f "$WORK/stop"
	python3 "$HELPER" probe "$1" "$WORK/stop" >"$WORK/exposed" &
	PROBE=$!
	track_pid "$PROBE"
	poll limit test -e "$MNT/probe"
}

saw_nothing() {
	: >"$WORK/stop"
	wait "$PROBE"
	untrack_pid "$PROBE"
	is 0 cat "$WORK/exposed"
}

crashes() {
	for _ in $(seq "$RESTARTS"); do
		kill_node && start_node || return 1
	done
}

is_bare() {
	not is_mounted "$MNT" && not is_mounted "$PARENT-slave/mnt"
}

is_dead() {
	fails_with "Transport endpoint is not connected" limit ls "$MNT"
}

# scenario NAME PROPAGATION MOUNTS: crashes and restarts a node under a probe.
# At most MOUNTS mounts may end up stacked.
scenario() {
	check "$1: a mount point" new_parent "$1" "$2"
	seen=$MNT
	[ "$2" = private ] || seen=$PARENT-slave/mnt
	must "$1: the node starts" start_node
	check "$1: a key" in_shell sh 'echo v >"$1/key" && rm -f "$1/probe"' "$MNT"
	check "$1: a program uses the mount" start_probe "$seen"
	check "$1: crashes and restarts" crashes
	check "$1: the program never saw the directory below" saw_nothing
	check "$1: it sees the new mount" holds "$seen/key" v
	check "$1: mounts do not pile up" has_at_most "$3" "$MNT"
	check "$1: their propagated copies do not pile up" \
		has_at_most "$3" "$PARENT-slave/mnt"
	if [ "$2" = shared ]; then
		check "$1: umount" limit umount "$MNT"
		check "$1: it ends the daemon" ends_with 0
	else
		check "$1: the node stops" stop_node
	fi
	check "$1: no mount remains" is_bare
	check "$1: nothing was written below" is "" ls -A "$MNT"
}

native() {
	# Before Linux 6.5, a private parent leaves a dead mount below the new one.
	most=1
	printf '6.5\n%s\n' "$(uname -r)" | sort -C -V || most=2
	scenario private private "$most"
	scenario shared shared 1
}

old_kernel() {
	NODE_PREFIX="python3 $HELPER old"
	scenario old-shared shared 1
	scenario old-private private 2
	must "stacked: the node starts" start_node
	check "stacked: kill -9" kill_node
	must "stacked: it starts again" start_node
	check "stacked: umount" limit umount "$MNT"
	check "stacked: it ends the daemon" ends_with 0
	check "stacked: the daemon has removed the dead mount" is_bare
	NODE_PREFIX=
}

failed_starts() {
	must "the node starts" start_node
	check "the node is killed" kill_node
	check "a bad option" refuses 2 "nonsense" -o nonsense
	check "a mount option that the kernel refuses" \
		refuses 1 "cannot mount" -o context=nonsense
	mv "$DATA/identity" "$WORK/identity"
	echo corrupt >"$DATA/identity"
	check "corrupt data" refuses 4 "$DATA/identity"
	mv "$WORK/identity" "$DATA/identity"
	check "the mount is still dead" is_dead
	check "it can be unmounted" limit umount "$MNT"
	check "no mount remains" is_bare
}

# replaces_unfinished DESCRIPTION
replaces_unfinished() {
	check "$1: huffctl says that the daemon has exited" \
		fails_with "has exited; start it again" limit "$HUFFCTL" --mount "$MNT" status
	check "$1: huffctl get says that the daemon has exited" \
		fails_with "has exited; start it again" limit "$HUFFCTL" get "$MNT/key"
	check "$1: huffctl lock says that the daemon has exited" \
		fails_with "has exited; start it again" limit "$HUFFCTL" lock --no-wait "$MNT/key" -- true
	check "$1: a node starts" start_node
	check "$1: the node stops" stop_node
	check "$1: no mount remains" is_bare
}

# Linux 7.2 gives ECONNREFUSED if INIT was never answered, and every kernel if it was refused.
unfinished_start() {
	must "a daemon exits before INIT" python3 "$HELPER" unfinished "$MNT" exit
	replaces_unfinished "without INIT"
	python3 "$HELPER" unfinished "$MNT" refuse &
	track_pid "$!"
	must "a daemon refuses INIT" poll fails_with "Connection refused" limit ls "$MNT"
	replaces_unfinished "after a refused INIT"
}

directory_below() {
	check "an empty mount point caused no warning" \
		not grep mountpoint-not-empty "$NODE_LOG"
	: >"$MNT/stray"
	if chattr +i "$MNT" 2>/dev/null; then
		check "an immutable mount point refuses writes" \
			fails_with "not permitted" in_shell sh ': >"$1/other"' "$MNT"
	fi
	must "the node starts on it" start_node
	check "it warns of the hidden file" poll grep \
		"warning mountpoint-not-empty mountpoint=$MNT hidden=stray" \
		"$NODE_LOG"
	check "the mount accepts writes" limit touch "$MNT/other"

	# A daemon that outlives its detached mount must not unmount another one.
	exec 5<"$MNT/other"
	check "umount -l" limit umount -l "$MNT"
	check "another file system takes its place" mount -t tmpfs tmpfs "$MNT"
	check "the node stops" stop_node
	exec 5<&-
	check "the other file system stays" umount "$MNT"
}

has_child() {
	pgrep -P "$1"
}

# The daemon mounts, and then finds that the command that started it is gone.
# A log file that has no reader yet holds it back for a few seconds.
start_and_interrupt() {
	mkfifo "$WORK/fifo"
	"$HUFFLERAFT" --data-dir "$DATA" --listen "$ADDRESS" \
		--log-file "$WORK/fifo" "$MNT" &
	starter=$!
	poll has_child "$starter" && kill -KILL "$starter" &&
		limit cat "$WORK/fifo" >"$WORK/orphan.log" &&
		grep "parent process exited" "$WORK/orphan.log"
}

orphaned_start() {
	check "a mount point" new_parent orphaned private
	must "the node starts" start_node
	check "the node is killed" kill_node
	check "a start that fails after mounting" start_and_interrupt
	check "the mount is still dead" is_dead
}

new_parent first private >"$OUTPUT" 2>&1 || skip_all "cannot mount a tmpfs"
for part in "$@"; do
	"$part"
done
finish
