#!/bin/sh
#
# Runs a shell script in /app of DIR/system, as in a container with Docker's default
# capabilities and its filter of system calls.
# Its mounts and processes end with it. Needs root.
#
# Usage: enter.sh DIR root|user SCRIPT

set -eu

[ $$ = 1 ] || exec unshare --mount --pid --fork --kill-child "$0" "$@"

capabilities=-all
for name in audit_write chown dac_override fowner fsetid kill mknod net_bind_service \
	net_raw setfcap setgid setpcap setuid sys_chroot; do
	capabilities=$capabilities,+$name
done

filter=$(realpath "$(dirname "$0")/filter_calls.py")
cd "$1/system"
mount --bind ../archives var/cache/apt/archives
mount --bind ../../ccache ccache
mount -t proc proc proc
mount -t sysfs -o ro sysfs sys
mount -t devpts -o ptmxmode=666 devpts dev/pts
mount -t tmpfs tmpfs dev/shm
# No exec: pid 1 of a namespace ignores signals that it does not handle.
"$filter" chroot . setpriv --bounding-set "$capabilities" --inh-caps -all \
	--reuid "$2" --regid "$2" --init-groups --reset-env \
	env CI=true CCACHE_DIR=/ccache CCACHE_UMASK=000 http_proxy="${http_proxy:-}" \
	sh -ec "cd /app; $3"
exit
