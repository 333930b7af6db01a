#!/bin/sh
#
# Takes three fresh machines under systemd from the archive to a shared file, with
# install.sh and one huffctl command on each. A fourth joins with the same line.

. "$(dirname "$0")/../../integration/lib/lib.sh"
. "$(dirname "$0")/../package/machine_lib.sh"
. "$(dirname "$0")/archive_lib.sh"

# Leaves the line for the other machines in $LINE.
init() {
	on 1 huffctl init >"$WORK/printed" &&
		LINE=$(grep -x 'echo .* | huffctl join' "$WORK/printed")
}

# has_members I N: succeeds if machine I is healthy and lists N members.
has_members() {
	on "$1" grep -sx ok /mnt/kv/.health &&
		is "$2" on "$1" sh -c 'huffctl member list | grep -c 10.0.0.'
}

has_backup() {
	on "$1" sh -c 'huffctl snapshot verify /var/backups/huffleraft/default/*.snap'
}

LINE=false
for i in 1 2 3; do
	must "machine $i installs the archive" install_on "$i"
done
check "machine 1 creates the cluster, and prints one line" init
[ "$FAILED" = 0 ] || finish
for i in 2 3; do
	check "machine $i joins with it" on "$i" sh -c "$LINE"
done
check "machine 2 writes a file" on 2 sh -c 'echo shared >/mnt/kv/file'
for i in 1 3; do
	check "machine $i reads it" is shared on "$i" cat /mnt/kv/file
done
check "each machine has taken a backup" poll eval 'has_backup 1 && has_backup 2 && has_backup 3'
check "there are three voters" poll on 1 grep "3 of 3 voters" /mnt/kv/.status

check "machine 4 installs the archive" install_on 4
check "it joins with the same line" on 4 sh -c "$LINE"
check "it reads the file" is shared on 4 cat /mnt/kv/file
check "there are four members" poll has_members 1 4

check "machine 1 shuts down" shut_down 1
check "the others go on" poll on 3 sh -c 'echo changed >/mnt/kv/file'
check "machine 1 boots" boot_machine 1
check "it has started its node" poll is changed on 1 cat /mnt/kv/file
for i in 1 2 3 4; do
	check "systemd runs node $i" on "$i" systemctl is-active huffleraft
done
for i in 1 2 3 4; do
	check "machine $i shuts down" shut_down "$i"
done

finish
