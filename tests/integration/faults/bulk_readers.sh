#!/bin/sh
#
# Checks that a node answers other calls while many runs of get -r wait for its disk.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/background_lib.sh"

need_fuse
[ "$(id -u)" = 0 ] || skip_all "only root reads trees in bulk"
strace -o /dev/null true || skip_all "strace cannot trace here"
READERS=8

# The restart moves the values to the disk. The reads after it cache all but them.
prepare() {
	start_node --disk-reserve 1MiB && in_shell sh 'mkdir "$1" && for i in $(seq 20); do
		head -c 100K /dev/urandom >"$1/$i" || exit
	done' "$MNT/tree" && ctl get -q -r "$MNT/tree" >"$WORK/expected" &&
		restart_node --disk-reserve 1MiB &&
		limit ls -l "$MNT/tree" && in_shell sh 'mkdir "$1" && echo 1 >"$1/key"' "$MNT/small" &&
		ctl get -r "$MNT/small"
}

# are_waiting N: succeeds if that many readers have opened the tree, and wait for the node.
are_waiting() {
	waiting=0
	for pid in $(pgrep -x huffctl); do
		! grep -qsE 'fuse|request_wait' "/proc/$pid/wchan" ||
			! find "/proc/$pid/fd" -lname '*/.ctl/tree' | grep -q . || waiting=$((waiting + 1))
	done
	[ "$waiting" -ge "$1" ]
}

must "a node has a tree" prepare
background disk strace -f -p "$NODE_PID" -o /dev/null -P "$(find "$DATA" -name "*.sst" -size +1M)" \
	-e trace=pread64 -e inject=pread64:delay_enter=1000s
must "the disk's reads hang" prints disk attached
for i in $(seq "$READERS"); do
	background "reader$i" "$HUFFCTL" get -q -r "$MNT/tree"
done
must "as many readers wait as there are workers" poll are_waiting 4
check "the node still answers a read" holds "$MNT/small/key" 1
send disk KILL
for i in $(seq "$READERS"); do
	check "reader $i gets the whole tree" eval 'exits "reader$i" 0 >/dev/null && cmp "$WORK/expected" "$WORK/reader$i.out"'
done

finish
