#!/bin/sh
#
# Prints why this user cannot mount a FUSE file system here, or nothing.

CAP_SYS_ADMIN=21

status_of() {
	sed -n "s/^$1:[[:space:]]*//p" /proc/self/status
}

if [ ! -c /dev/fuse ]; then
	echo "there is no /dev/fuse"
elif ! (: <>/dev/fuse) 2>/dev/null; then
	echo "/dev/fuse cannot be opened"
elif [ ! -e /proc/self ]; then
	echo "/proc is not mounted"
elif [ $((0x$(status_of CapBnd) >> CAP_SYS_ADMIN & 1)) = 0 ]; then
	echo "the capability SYS_ADMIN is withheld"
elif grep -sqE '^(docker-default|cri-containerd|containers-default)' /proc/self/attr/current; then
	echo "the container's AppArmor profile forbids mounts"
elif [ "$(id -u)" = 0 ]; then
	exit 0
elif ! command -v fusermount3 >/dev/null; then
	echo "fusermount3 is not installed"
elif [ "$(status_of NoNewPrivs)" = 1 ]; then
	echo "fusermount3 may not gain privileges"
fi
