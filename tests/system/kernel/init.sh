#!/bin/busybox sh
# shellcheck shell=sh
#
# The first process of the guest that run.sh starts. It mounts the host's root
# read-only, runs the script that run.sh has left in the shared directory, saves
# its exit status there, and powers the guest off.

/bin/busybox --install -s /bin
mkdir -p /proc /dev /host
mount -t proc proc /proc
mount -t devtmpfs devtmpfs /dev
for module in /modules/*.ko; do
	insmod "$module"
done

set -e # The kernel panics when this process ends, which ends QEMU.
OPTIONS=trans=virtio,version=9p2000.L,msize=512000
mount -t 9p -o "$OPTIONS,ro,cache=loose" host /host
mount -t proc proc /host/proc
mount -t sysfs sysfs /host/sys
mount -t devtmpfs devtmpfs /host/dev
mkdir -p /host/dev/shm /host/dev/exchange
mount -t tmpfs tmpfs /host/dev/shm
mount -t 9p -o "$OPTIONS" exchange /host/dev/exchange
ln -s /proc/self/fd /host/dev/fd
ln -s fd/0 /host/dev/stdin
ln -s fd/1 /host/dev/stdout
ln -s fd/2 /host/dev/stderr
chmod 666 /host/dev/fuse

# A chroot would forbid the user and mount namespaces that tests create.
exec switch_root /host /bin/sh -c '
	sh /dev/exchange/command </dev/null >>/dev/exchange/output 2>&1
	echo "$?" >/dev/exchange/status
	exec busybox poweroff -f'
