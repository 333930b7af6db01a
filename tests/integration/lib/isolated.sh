#!/bin/sh
#
# Runs a test in its own pid, mount and network namespaces, with its temporary
# files on a tmpfs. Tests therefore cannot disturb each other and leave nothing
# behind: the namespaces end with this process, and this process ends with its
# parent, even after kill -9.
#
# Usage: isolated.sh COMMAND [ARGUMENT...]
#
# REAL_DISK=true keeps temporary files in the usual directory.
#
# Isolation needs root. For other users the command runs directly and has to
# clean up after itself.

set -u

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
	# ip-netns(8) keeps its mounts in /run, which other tests must not see.
	mount -t tmpfs -o mode=755 tmpfs /run || exit 1
	if [ "${REAL_DISK:-false}" = false ]; then
		mkdir -m 1777 /run/tmp
		export TMPDIR=/run/tmp
	fi
	# No exec: pid 1 of a namespace ignores signals that it does not handle.
	"$@"
	exit
	;;
esac

[ "$(id -u)" = 0 ] || exec "$@"
exec setpriv --pdeathsig KILL "$0" --bound "$PPID" "$@"
