#!/bin/sh
#
# Extended attributes are the same on all nodes at once, and gone with their
# file: on each node, not before the last descriptor there is closed.

# shellcheck source=tests/integration/lib/lib.sh
. "$(dirname "$0")/../lib/lib.sh"
# shellcheck source=tests/integration/lib/cluster_lib.sh
. "$(dirname "$0")/../lib/cluster_lib.sh"
# shellcheck source=tests/integration/lib/xattr_lib.sh
. "$(dirname "$0")/../lib/xattr_lib.sh"

need_fuse
command -v rsync >/dev/null || skip_all "there is no rsync"
M1=$WORK/m1 M2=$WORK/m2 M3=$WORK/m3
ROUNDS=20
LARGE=65536 # Bytes of a value, at most.

check "a node" start_cluster 1 --session-timeout 2s
check "a tree" x tree "$M1/tree"
check "a second node" join_node 2 --session-timeout 2s
check "a third one" join_node 3 --session-timeout 2s
check "has all that was there before" same_attributes "$M1" "$M3"
check "what is set on one is seen on all, at once" \
	x agree "$ROUNDS" "$M1/tree/file0" "$M2/tree/file0" "$M3/tree/file0"
check "of those that create one at once, one wins" \
	x race "$ROUNDS" "$M1/tree/file0" "$M2/tree/file0" "$M3/tree/file0"
check "rsync -aX from one to another" limit rsync -aX "$M2/tree/" "$M3/far"
check "copies all" same_attributes "$M1/tree" "$M1/far"

# ---- Their end --------------------------------------------------------

# What the file system says is in use, in KiB.
used() {
	limit df --output=used -k "$1" | tail -n 1 | tr -d ' '
}

leaves() {
	[ "$(used "$1")" -le "$2" ]
}

takes() {
	[ "$(used "$1")" -ge "$2" ]
}

large_file() {
	in_shell sh ': >"$1"' "$M1/held" &&
		for i in 1 2 3 4; do
			x fill "$M1/held" "user.$i" "$LARGE" || return 1
		done
}

# hold NODE: a program there has the file open, until descriptor 3 is closed.
hold() {
	rm -f "$WORK/orders"
	mkfifo "$WORK/orders"
	: >"$WORK/held"
	python3 "$TOOL" hold "$WORK/m$1/held" \
		<"$WORK/orders" >"$WORK/held" 2>&1 &
	HOLDER=$!
	note_pid "$HOLDER"
	exec 3>"$WORK/orders"
	poll grep -qx open "$WORK/held"
}

holder_sets() {
	echo "$1" >&3
	poll grep -qx "$1" "$WORK/held"
}

let_go() {
	exec 3>&-
	wait "$HOLDER"
	forget_pid "$HOLDER"
}

before=$(used "$M1")
full=$((before + 4 * LARGE / 1024))
check "a file with large ones" large_file
check "they take space" takes "$M1" "$full"
check "it is open on another node" hold 2
check "and removed" limit rm "$M1/held"
check "it keeps them" holder_sets one
check "which take space there" takes "$M2" "$full"
check "but not where nobody has it open" poll leaves "$M1" $((before + 8))
let_go
check "closed, it gives its space back" poll leaves "$M2" $((before + 8))

check "once more" large_file
check "it is open on another node" hold 2
check "removed" limit rm "$M3/held"
check "its space is still taken there" takes "$M2" "$full"
check "when that node is killed" kill_node_of 2
let_go
check "the others have theirs back" poll leaves "$M1" $((before + 8))

# ---- No majority ------------------------------------------------------

check "another node is killed" kill_node_of 3
check "an attribute is not set" \
	fails_with EROFS x set "$M1/tree/file0" user.late 1
check "nor read" fails_with ETIMEDOUT x get "$M1" user.none
check "what does not exist is known without" \
	fails_with ENOTSUP x get "$M1" security.selinux

finish
