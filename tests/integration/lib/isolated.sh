#!/bin/sh
#
# Runs a test in its own pid, mount and network namespaces, with its temporary
# files on a tmpfs. Tests therefore cannot disturb each other and leave nothing
# behind: the namespaces end with this process, and this process ends with its
# parent, even after kill -9. The machine's own nodes, with their configuration,
# data and units, are hidden from the test.
#
# Usage: isolated.sh COMMAND [ARGUMENT...]
#
# REAL_DISK=true keeps temporary files in the usual directory.
#
# Isolation needs root. For other users the command runs directly, and has to name
# its nodes and to clean up after itself. Root's tests rely on the isolation, so
# where root cannot have it, those that mount are skipped.

set -u

# Hides what huffctl and systemctl would find without being given a node. The
# sockets of a running systemd are in /run.
hide_installation() {
	for dir in /etc/huffleraft* /etc/systemd/system /var/lib/huffleraft* \
		/var/backups/huffleraft; do
		[ ! -d "$dir" ] || mount -t tmpfs -o mode=755 tmpfs "$dir" || return 1
	done
	grep -qs huffleraft /etc/fstab || return 0
	: >/run/fstab && mount --bind /run/fstab /etc/fstab
}

can_isolate() {
	unshare --mount --pid --net --fork \
		sh -c 'mount -t proc proc /proc && ip link set lo up' 2>/dev/null
}

case ${1:-} in
--bound)
	# The parent may have exited before setpriv(1) set the death signal.
	[ "$2" = "$PPID" ] || exit 1
	shift 2
	OUTSIDE=$$ exec unshare --mount --pid --net --fork --kill-child \
		"$0" --inside "$@"
	;;
--inside)
	shift
	# The same race exists for unshare(1). /proc is still the outer one
	# here.
	[ -e "/proc/$OUTSIDE/exe" ] || exit 1
	unset OUTSIDE
	mount -t proc proc /proc && ip link set lo up || exit 1
	# The mount table began as a copy of the machine's.
	umount --all --lazy --no-canonicalize --types fuse.huffleraft
	# ip-netns(8) keeps its mounts in /run, which other tests must not see.
	mount -t tmpfs -o mode=755 tmpfs /run && hide_installation || exit 1
	if [ "${REAL_DISK:-false}" = false ]; then
		mkdir -m 1777 /run/tmp
		export TMPDIR=/run/tmp
	fi
	# No exec: pid 1 of a namespace ignores signals that it does not handle.
	"$@"
	exit
	;;
esac

CANNOT_MOUNT=$("$(dirname "$0")/../../lib/mount_obstacle.sh")
export CANNOT_MOUNT
[ "$(id -u)" = 0 ] || exec "$@"
if ! can_isolate; then
	: "${CANNOT_MOUNT:=root cannot create namespaces with a network here}"
	exec "$@"
fi
exec setpriv --pdeathsig KILL "$0" --bound "$PPID" "$@"
