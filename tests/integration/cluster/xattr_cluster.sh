#!/bin/sh
#
# Tests extended attributes across nodes. A change is visible everywhere at
# once, and each node frees the attributes of a removed file after its own last
# close.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/xattr_lib.sh"

need_fuse
command -v rsync >/dev/null || skip_all "there is no rsync"
M1=$WORK/m1 M2=$WORK/m2 M3=$WORK/m3
ROUNDS=20
LARGE=65536 # The largest value, in bytes.

must "a node starts" start_cluster 1 --session-timeout 2s
must "a tree is created" x tree "$M1/tree"
must "a second node joins" join_node 2 --session-timeout 2s
must "a third node joins" join_node 3 --session-timeout 2s
check "it has the earlier attributes" same_attributes "$M1" "$M3"
check "a change is visible on all nodes at once" \
	x agree "$ROUNDS" "$M1/tree/file0" "$M2/tree/file0" "$M3/tree/file0"
check "exactly one concurrent XATTR_CREATE succeeds" \
	x race "$ROUNDS" "$M1/tree/file0" "$M2/tree/file0" "$M3/tree/file0"
check "rsync -aX between two nodes" limit rsync -aX "$M2/tree/" "$M3/far"
check "all attributes are copied" same_attributes "$M1/tree" "$M1/far"

# ---- Attributes of removed files --------------------------------------

# used DIR: prints the space in use according to statfs(2), in KiB.
used() {
	limit df --output=used -k "$1" | tail -n 1 | tr -d ' '
}

uses_at_most() {
	[ "$(used "$1")" -le "$2" ]
}

uses_at_least() {
	[ "$(used "$1")" -ge "$2" ]
}

large_file() {
	in_shell sh ': >"$1"' "$M1/held" &&
		for i in 1 2 3 4; do
			x fill "$M1/held" "user.$i" "$LARGE" || return 1
		done
}

# hold NODE: keeps the file open on that node until descriptor 3 is closed.
hold() {
	rm -f "$WORK/orders"
	mkfifo "$WORK/orders"
	: >"$WORK/held"
	python3 "$TOOL" hold "$WORK/m$1/held" \
		<"$WORK/orders" >"$WORK/held" 2>&1 &
	HOLDER=$!
	track_pid "$HOLDER"
	exec 3>"$WORK/orders"
	poll grep -qx open "$WORK/held"
}

holder_sets() {
	echo "$1" >&3
	poll grep -qx "$1" "$WORK/held"
}

release_holder() {
	exec 3>&-
	wait "$HOLDER"
	untrack_pid "$HOLDER"
}

before=$(used "$M1")
full=$((before + 4 * LARGE / 1024))
check "a file with large attributes is created" large_file
check "they take space" uses_at_least "$M1" "$full"
check "it is open on another node" hold 2
check "it is removed" limit rm "$M1/held"
check "its attributes can still be set there" holder_sets one
check "they still take space there" uses_at_least "$M2" "$full"
check "a node without an open descriptor frees them" \
	poll uses_at_most "$M1" $((before + 8))
release_holder
check "the close frees their space" poll uses_at_most "$M2" $((before + 8))

check "the file is created again" large_file
check "it is open on another node" hold 2
check "it is removed" limit rm "$M3/held"
check "its space is still taken there" uses_at_least "$M2" "$full"
check "that node is killed" kill_node_of 2
release_holder
check "the other nodes have freed the space" \
	poll uses_at_most "$M1" $((before + 8))

# ---- No quorum --------------------------------------------------------

check "another node is killed" kill_node_of 3
check "setxattr fails" \
	fails_with EROFS x set "$M1/tree/file0" user.late 1
check "getxattr times out" fails_with ETIMEDOUT x get "$M1" user.none
check "an unsupported name is refused without a quorum" \
	fails_with ENOTSUP x get "$M1" security.selinux

finish
