#!/bin/sh
#
# Creates a mount point and keeps programs from writing into it while huffleraft
# is not mounted there. The systemd units run this before and after the daemon.
#
# Usage: protect-mountpoint DIR
#        protect-mountpoint --of DAEMON [OPTION]...
#
# The second form asks the daemon where it mounts with these options, if at all.

set -eu

# fs_at DIR [COLUMN]: prints the type and the source, or COLUMN, of each mount there.
# The realpath of uutils waits for a mount that hangs, so it has a timeout, after which
# DIR is used unresolved.
fs_at() {
	findmnt --list --noheadings --nocanonicalize --output "FSTYPE,${2:-SOURCE}" \
		--mountpoint "$(timeout -s KILL 2 realpath --canonicalize-missing -- "$1" || printf %s "$1")"
}

# A restart leaves a dead mount for the next daemon to replace. This removes that mount
# if the next daemon mounts elsewhere.
remove_former() {
	memo=$RUNTIME_DIRECTORY.mountpoint
	former=$(cat -- "$memo" 2>/dev/null) || true
	printf '%s\n' "$dir" >"$memo"
	if [ -n "$former" ] && [ "$former" != "$dir" ] &&
		fs_at "$former" | grep -q '^fuse\.huffleraft ' &&
		LC_ALL=C timeout 5 stat -f -- "$former" 2>&1 | grep -q 'not connected'; then
		umount --lazy --no-canonicalize -- "$former" || true
	fi
}

# If the daemon and its keeper were both killed, a thread of the daemon may wait
# in the kernel for its own mount. Every program that uses the mount would then
# hang too, so this aborts the FUSE connection.
abort_abandoned() {
	status=0
	timeout -s KILL 2 stat -f -- "$dir" >/dev/null 2>&1 || status=$?
	# After killing the command, GNU's timeout exits with 137, and that of uutils
	# with 124.
	[ "$status" = 137 ] || [ "$status" = 124 ] || return 0
	fs_at "$dir" MAJ:MIN | while read -r type device; do
		[ "$type" != fuse.huffleraft ] ||
			echo 1 >"/sys/fs/fuse/connections/${device#*:}/abort" || true
	done
}

dir=${1:?usage: protect-mountpoint DIR}
if [ "$dir" = --of ]; then
	shift
	dir=$("$@" --print-mountpoint)
	[ -z "${RUNTIME_DIRECTORY:-}" ] || remove_former
	[ -n "$dir" ] || exit 0
fi

case ${SERVICE_RESULT:-} in
signal | timeout) abort_abandoned ;;
esac

# Do nothing if the directory is covered already: by a mount of huffleraft, dead or
# alive, or by the tmpfs that this script mounts below.
if fs_at "$dir" | grep -qE '^fuse\.huffleraft | huffleraft-guard$'; then
	exit 0
fi

mkdir -p -- "$dir"
# The mode keeps accounts from reading an empty tree, and the flag keeps root from writing.
if [ "$(stat -c %a -- "$dir/")" != 0 ] && [ -z "$(ls -A -- "$dir")" ]; then
	chattr -i -- "$dir" 2>/dev/null || true
	chmod 0 -- "$dir" || true
fi
if ! chattr +i -- "$dir" 2>/dev/null; then
	echo "$dir cannot be made immutable; covering it with an empty," \
		"read-only file system until the next boot"
	[ -z "$(ls -A -- "$dir")" ] || echo "$dir holds files that are now hidden"
	mount -t tmpfs -o ro,mode=0 huffleraft-guard "$dir"
fi
