#!/bin/sh
#
# The same on three nodes: what is done through one mount is seen so through the
# others, and files that are removed live on where they are open, and no longer.

# shellcheck source=tests/integration/lib/lib.sh
. "$(dirname "$0")/../lib/lib.sh"
# shellcheck source=tests/integration/lib/cluster_lib.sh
. "$(dirname "$0")/../lib/cluster_lib.sh"
# shellcheck source=tests/integration/lib/posix_lib.sh
. "$(dirname "$0")/../lib/posix_lib.sh"

need_fuse
M1=$WORK/m1 M2=$WORK/m2 M3=$WORK/m3

check "three nodes" start_cluster 3
check_posix links "$M1" "$M2" "$M3"
check_posix rename "$M2" "$M3" "$M1"
check_posix times "$M3" "$M1" "$M2"
check_posix names "$M1" "$M3" "$M2"
check_posix listing "$M2" "$M1" "$M3"
check_posix modes "$M3" "$M2" "$M1"
check_posix devices "$M2" "$M1"
check_users "$M1" "$M2" "$M3"

# ---- Everything is the same everywhere --------------------------------

facts() {
	limit find "$1" -printf '%P %i %n %M %U %G %s %T@ %C@ %l\n' | sort
}

equal() {
	facts "$1" >"$WORK/one" && facts "$2" >"$WORK/other" &&
		[ "$(wc -l <"$WORK/one")" -gt 1000 ] &&
		diff "$WORK/one" "$WORK/other"
}

check "the second node has what the first has" equal "$M1" "$M2"
check "so has the third" equal "$M1" "$M3"

# ---- Removed while they are open --------------------------------------

# What becomes of the space of such a file is shown by orphan_cluster.sh.
leaves_inodes() {
	[ "$(limit df --output=iused "$M1" | tail -n 1)" -le "$1" ]
}

before=$(limit df --output=iused "$M1" | tail -n 1)
check "a file" in_shell sh 'echo value >"$1"' "$M1/file"
check "and a FIFO" limit mkfifo "$M1/fifo"
exec 3<"$M3/file" 4<>"$M3/fifo"
check "are removed while they are open" limit rm "$M2/file" "$M2/fifo"
# A kernel that knows a FIFO by name might have it open, for all the daemon
# can tell.
check "the others have heard of it" limit test ! -e "$M1/fifo" -a ! -e "$M2/fifo"
check "where nobody has them open, their inodes are free" \
	poll leaves_inodes "$before"
check "where it is open, the file can be read" is value limit cat <&3
check "that node is killed" kill_node_of 3
exec 3<&- 4<&-

# ---- And after that ---------------------------------------------------

launch_node 3
check "the third node comes back" node_serves 3
check "it has what the others have" equal "$M1" "$M3"
check "all nodes stop" stop_cluster

finish
