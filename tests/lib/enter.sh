#!/bin/sh
#
# Runs a shell script in /srv/huffleraft of DIR/system; see packaging/root_lib.sh.
# Its mounts and processes end with it. Needs root.
#
# Usage: enter.sh DIR root|user SCRIPT [ARGUMENT...]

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
account=$2 script=$3
shift 3
# No exec: pid 1 of a namespace ignores signals that it does not handle.
setpriv --reuid "$account" --regid "$account" --init-groups --reset-env \
	env LANG=C.UTF-8 http_proxy="${http_proxy:-}" sh -ec "$script" sh "$@"
exit
