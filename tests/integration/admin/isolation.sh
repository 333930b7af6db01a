#!/bin/sh
#
# Tests lib/isolated.sh: a test cannot reach a node that it did not make, and is
# skipped where it lacks a privilege or a program.

# shellcheck disable=SC2016 # The inner shells expand their scripts.
. "$(dirname "$0")/../lib/lib.sh"

need_fuse
[ "$(id -u)" = 0 ] || skip_all "only root has namespaces of its own"
[ "$PPID" = 1 ] || skip_all "it changes /etc and /var, so it needs isolated.sh"
TESTS=$(cd "$(dirname "$0")/../.." && pwd)
ISOLATED=$TESTS/integration/lib/isolated.sh
export STRICT_TESTS=false # For the tests that this one runs.
INSTALLED='/etc/huffleraft/huffleraft.conf /etc/huffleraft-deploy/app.conf
	/etc/systemd/system/huffleraft.service /var/lib/huffleraft/default/identity
	/var/lib/huffleraft-backup/timer /var/backups/huffleraft/default/backup'

# Gives this test an /etc and a /var with the files of an installed node.
install_node() {
	mkdir "$WORK/etc" && cp -a /etc/alternatives /etc/ld.so.cache /etc/passwd "$WORK/etc" &&
		mount --bind "$WORK/etc" /etc && track_mount /etc &&
		mount -t tmpfs tmpfs /var/lib && mount -t tmpfs tmpfs /var/backups &&
		echo "kv $MNT huffleraft defaults" >/etc/fstab || return 1
	for file in $INSTALLED; do
		mkdir -p "${file%/*}" && echo "# huffleraft" >"$file" || return 1
	done
}

# A test has its own /run, which would cover a mount below $WORK.
MNT=/var/lib/mounted
must "the machine has an installation" install_node
mkdir "$MNT"
must "the machine has a node" start_node --keep-mount
must "huffctl finds that node by itself" limit "$HUFFCTL" status
check "huffctl in a test does not find the machine's node" \
	exits_with 1 "no huffleraft file system" limit "$ISOLATED" "$HUFFCTL" reload
for file in $INSTALLED; do
	check "a test does not see the machine's $file" fails_with "No such file" limit "$ISOLATED" cat "$file"
done
check "a test does not see the machine's node in /etc/fstab" is "" limit "$ISOLATED" cat /etc/fstab
check "the machine's node stays mounted" has_state leader

for capability in sys_admin net_admin; do
	check "without the capability $capability, root's tests that mount are skipped" \
		exits_with 0 "1..0 # SKIP" limit setpriv --bounding-set "-$capability" \
		"$ISOLATED" "$TESTS/integration/posix/crud.sh"
done

mkdir "$WORK/bin"
cp -ns /usr/bin/* /usr/sbin/* "$WORK/bin" 2>/dev/null
rm -f "$WORK/bin/curl"
check "a test is skipped if its library needs a missing program" \
	exits_with 0 "curl is not installed" \
	limit env PATH="$WORK/bin" "$TESTS/integration/admin/metrics.sh"

# The kernel refuses user namespaces in a chroot.
mkdir /var/lib/root "$WORK/cases"
check "the case for a container's root is skipped without user namespaces" \
	exits_with 0 "skip container_root" limit unshare --mount sh -c \
	'mount --rbind / /var/lib/root && exec chroot /var/lib/root "$@"' sh \
	python3 "$TESTS/tools/posix.py" container_root_changes_only_files_of_mapped_users "$WORK/cases"

finish
