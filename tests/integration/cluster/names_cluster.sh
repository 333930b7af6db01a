#!/bin/sh
#
# Runs the POSIX cases of tests/tools/posix.py across three nodes: a change made
# through one mount must be visible through the others. Also checks that a
# removed file remains only on the nodes that have it open.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/posix_lib.sh"

need_fuse
M1=$WORK/m1 M2=$WORK/m2 M3=$WORK/m3

must "three nodes start" start_cluster 3
check_posix links "$M1" "$M2" "$M3"
check_posix rename "$M2" "$M3" "$M1"
check_posix times "$M3" "$M1" "$M2"
check_posix names "$M1" "$M3" "$M2"
check_posix listing "$M2" "$M1" "$M3"
check_posix modes "$M3" "$M2" "$M1"
check_posix devices "$M2" "$M1"
check_users "$M1" "$M2" "$M3"

# ---- Everything is the same everywhere --------------------------------

list_attributes() {
	limit find "$1" -printf '%P %i %n %M %U %G %s %T@ %C@ %l\n' | sort
}

equal() {
	list_attributes "$1" >"$WORK/one" &&
		list_attributes "$2" >"$WORK/other" &&
		[ "$(wc -l <"$WORK/one")" -gt 1000 ] &&
		diff "$WORK/one" "$WORK/other"
}

check "the second node has the same tree" equal "$M1" "$M2"
check "the third node has the same tree" equal "$M1" "$M3"

# ---- Removed while they are open --------------------------------------

# orphan_cluster.sh checks that the space of such a file is freed.
uses_at_most_inodes() {
	[ "$(limit df --output=iused "$M1" | tail -n 1)" -le "$1" ]
}

before=$(limit df --output=iused "$M1" | tail -n 1)
check "a file is created" in_shell sh 'echo value >"$1"' "$M1/file"
check "a FIFO is created" limit mkfifo "$M1/fifo"
exec 3<"$M3/file" 4<>"$M3/fifo"
check "both are removed while they are open" limit rm "$M2/file" "$M2/fifo"
# The daemon has to assume that a FIFO is open while the kernel caches its name.
# These lookups make the kernels drop it.
check "node 1 sees the removal" is_absent "$M1/fifo"
check "node 2 sees the removal" is_absent "$M2/fifo"
check "nodes that do not have them open free their inodes" \
	poll uses_at_most_inodes "$before"
check "where it is open, the file can be read" is value limit cat <&3
check "that node is killed" kill_node_of 3
exec 3<&- 4<&-

# The first attempt can get ESTALE; see docs/reference/kernel.md.
check "a repeated mv moves a directory that another node has moved" in_shell sh '
	mkdir -p "$1/hop1/d" "$1/hop2" "$1/hop3" && mv "$2/hop1/d" "$2/hop2" &&
	{ mv -T "$1/hop2/d" "$1/hop3/d" || mv -T "$1/hop2/d" "$1/hop3/d"; } &&
	test -d "$2/hop3/d"' "$M1" "$M2"

# ---- After a restart --------------------------------------------------

launch_node 3
check "the third node comes back" node_serves 3
check "it has the same tree as the others" equal "$M1" "$M3"
check "all nodes stop" stop_cluster

finish
