#!/bin/sh
#
# Runs a story where nothing is in its way and nothing of it stays behind: it has
# its own processes, mounts, ports and, in memory, files. All of them end with
# this process, and this process with its parent, also by kill -9.
#
# Usage: isolated.sh COMMAND [ARGUMENT...]
#
# REAL_DISK=true  temporary files where they always are
#
# Only root may do that. What others run has to clean up after itself.

set -u

case ${1:-} in
--bound)
	# The parent may have ended before setpriv(1) had bound us to it.
	[ "$2" = "$PPID" ] || exit 1
	shift 2
	OUTSIDE=$$ exec unshare --mount --pid --net --fork --kill-child \
		"$0" --inside "$@"
	;;
--inside)
	shift
	# This is still /proc of the outside, where the same may have happened.
	[ -e "/proc/$OUTSIDE/exe" ] || exit 1
	unset OUTSIDE
	mount -t proc proc /proc && ip link set lo up || exit 1
	# ip-netns(8) keeps its mounts in /run, and would show them to everybody.
	mount -t tmpfs -o mode=755 tmpfs /run || exit 1
	if [ "${REAL_DISK:-false}" = false ]; then
		mkdir -m 1777 /run/tmp
		export TMPDIR=/run/tmp
	fi
	# Not by exec: signals do not reach the first process.
	"$@"
	exit
	;;
esac

[ "$(id -u)" = 0 ] || exec "$@"
exec setpriv --pdeathsig KILL "$0" --bound "$PPID" "$@"
