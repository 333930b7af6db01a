#!/bin/sh
#
# Cuts the power of node 2 shortly after a write, and starts it alone. A copy of
# the image below its file system lacks all that was not synced.
#
# Usage: power_cut.sh [OPTION...]

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse
create_disk 300 "$WORK/d2" >"$OUTPUT" 2>&1 ||
	skip_all "no loop device can be mounted here"
rmdir "$WORK/d2/lost+found"
NODE_OPTIONS="$NODE_OPTIONS $*"

put() {
	in_shell sh 'echo "$2" >"$1"' "$WORK/m2/key" "$1"
}

writes_nothing() {
	timeout 3 strace -f -o "$WORK/trace" -e trace=fsync,fdatasync,pwrite64 \
		-p "$(pid_of 2)"
	[ "$?" = 124 ] && ! grep -E 'sync|pwrite' "$WORK/trace"
}

cut_power() {
	kill_node_of 2 && kill_node_of 1 && cp "$WORK/d2.image" "$WORK/cut.image" &&
		poll umount "$WORK/d2" && mount -o loop "$WORK/cut.image" "$WORK/d2"
}

must "two nodes start" start_cluster 2
must "a value is written" put v1
must "it reaches the disk" sync -f "$WORK/d2"
must "reads without a quorum are allowed" \
	limit "$HUFFCTL" --mount "$WORK/m2" config set without-quorum read-only
must "the value is replaced" put v2
sleep 2
must "the power fails two seconds later" cut_power
launch_node 2 --request-timeout 6s
must "node 2 mounts alone" poll_while_running 2 limit test -e "$MNT/.status"
check "it remembers the stored setting" is read-only status_of without-quorum
check "it reads the last value" holds "$MNT/key" v2

launch_node 1
must "the cluster takes a write again" poll put v3
check "an idle node neither writes nor syncs" poll writes_nothing
check "all stop" stop_cluster
finish
