#!/bin/sh
#
# Starts the daemon without --bootstrap or --join, as a new user does, and
# follows its advice for creating a cluster.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/setup_lib.sh"

need_fuse

ADVICE="create a cluster, stop this node, and run huffctl init or start the node with --bootstrap"

starts_unjoined() {
	launch && wait_for_state unjoined
}

# write_to DIR
write_to() {
	in_shell sh 'echo v >"$1/key"' "$1"
}

must "a node starts without a cluster" starts_unjoined
check ".health says how to create a cluster, and how to join one" \
	limit grep "to $ADVICE; to join one, run huffctl member add" "$MNT/.health"
check "doctor says how to create a cluster" \
	exits_with 1 "to $ADVICE" limit "$HUFFCTL" doctor --mount "$MNT"
must "the node stops" stop_node
must "the node starts with --bootstrap" start_node
check "the bootstrapped node takes a write" write_to "$MNT"
must "the node stops" stop_node

mv "$DATA" "$WORK/disk"
must "the member starts without its disk" starts_unjoined
check "doctor first advises checking the disk" exits_with 1 \
	"If this node was a member, stop it, check that its disk is mounted, and start it again" \
	limit "$HUFFCTL" doctor --mount "$MNT"
must "the node stops" stop_node
rm -r "$DATA" && mv "$WORK/disk" "$DATA"
must "the member starts with its disk" eval 'launch && wait_for_state leader'
check "the member has its files again" holds "$MNT/key" v
must "the node stops" stop_node

rm -r "$DATA"
must "a node starts without a cluster" starts_unjoined
must "the node stops" stop_node
check "init names the command that clears the unjoined node's data directory" \
	exits_with 2 "run: huffctl leave --config $WORK/n1/node.conf --data-dir $DATA" \
	set_up init 1 --data-dir "$DATA"
must "that command succeeds" leave 1 --data-dir "$DATA"
check "init then creates a cluster" init_node 1 --data-dir "$DATA"
check "the node of init takes a write" write_to "$(mount_of 1)"
must "the node stops" stop_daemon "$DATA"

# prints_at_start TEXT [OPTION...]: starts a daemon in the background, and stops it.
prints_at_start() {
	note=$1
	shift
	limit "$HUFFLERAFT" --data-dir "$WORK/new" --listen "$ADDRESS" "$@" "$MNT" 2>"$WORK/notes" &&
		unmount "$MNT" && poll has_ended "$(cat "$WORK/new/LOCK")" && holds "$WORK/notes" "$note"
}

NOTE="huffleraft: waiting for mkdir .join/$ADDRESS on a member (--bootstrap creates a new cluster)"
check "a start without a cluster succeeds, and names --bootstrap" prints_at_start "$NOTE"
check "a start with --join is silent" prints_at_start "" --join "$(address_of 2)"
check "a start with --bootstrap is silent" prints_at_start "" --bootstrap
check "the start of a member is silent" prints_at_start ""
rm -r "$WORK/new"
check "a start with --keep-mount names --bootstrap too" prints_at_start "$NOTE" --keep-mount

finish
