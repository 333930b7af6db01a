#!/bin/sh
#
# Tests that huffctl join names the options on which the members rely, and that
# its advice gives them to all later members.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/setup_lib.sh"

need_fuse

follow_advice() {
	sed -n 's/.*: huffctl config set //p' "$WORK/captured" |
		limit xargs -L 1 "$HUFFCTL" config set --yes --mount "$(mount_of 2)"
}

has_both() {
	is 2 in_shell sh '"$HUFFCTL" config "$1" | grep -cE " (20GiB|0) +cluster"' "$(mount_of "$1")"
}

must "a cluster is created" init_node 1
printf 'quota-bytes = 20G\nhistory-retention = 0\n' >>"$WORK/n1/node.conf"
check "its node gets options" limit "$HUFFCTL" reload --mount "$(mount_of 1)"
check "join names them to a witness" exits_with 0 '"quota-bytes = 20GiB"' join_node 4 --witness
check "join names the missing settings to a node with a mount" \
	exits_with 0 '"quota-bytes = 20GiB"' join_node 2
check "join names only the settings that are missing" is 2 grep -c lacks "$WORK/captured"
check "its advice works" follow_advice
check "the next node joins" exits_with 0 voter join_node 3
check "the next node lacks no setting" not grep lacks "$WORK/captured"
check "it has both values" has_both 3
check "a backup is taken" limit "$HUFFCTL" snapshot save "$WORK/backup" --mount "$(mount_of 3)"
must "the backup is restored" init_node 5 --restore "$WORK/backup" --yes
check "with both values" has_both 5
for i in 5 4 3 2 1; do
	check "node $i stops" stop_daemon "$WORK/n$i/node.data"
done

finish
