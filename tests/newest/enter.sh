#!/bin/sh
#
# Runs a shell script in the source tree of the system that prepare.sh has created.
# Its mounts and processes end with it. Needs root.
#
# Usage: enter.sh DIR root|user SCRIPT

set -eu

[ $$ = 1 ] || exec unshare --mount --pid --fork --kill-child "$0" "$@"

# Unlike chroot(8), pivot_root(8) lets the tests create namespaces of their own.
mount --bind -o dev,suid "$1/system" "$1/system"
cd "$1/system"
mount --bind ../archives var/cache/apt/archives
mount -t proc proc proc
mount -t sysfs -o ro sysfs sys
mount -t devpts -o ptmxmode=666 devpts dev/pts
mount -t tmpfs tmpfs dev/shm
mount -t tmpfs tmpfs tmp
pivot_root . mnt
hash -r
umount -l /mnt
cd /srv/huffleraft
# No exec: pid 1 of a namespace ignores signals that it does not handle.
setpriv --reuid "$2" --regid "$2" --init-groups --reset-env \
	env LANG=C.UTF-8 http_proxy="${http_proxy:-}" sh -ec "$3"
exit
