#!/bin/sh
#
# Attributes that do not exist here are asked for all the time, by tools and by
# the kernel. What that costs is counted in requests: reading and writing cost
# none, ls -l one or two for the whole directory.
#
# Usage: xattr_cost.sh [NODES]

# shellcheck source=tests/integration/lib/lib.sh
. "$(dirname "$0")/../lib/lib.sh"
# shellcheck source=tests/integration/lib/cluster_lib.sh
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse

FILES=200
export COUNTOPS="$WORK/ops"
NODE_PRELOAD=$TOOLS/countops.so

# Of <linux/fuse.h>.
WRITE=16
SETXATTR=21
GETXATTR=22
LISTXATTR=23

# count OPCODE: how many requests there were.
count() {
	od -An -t u8 -j $(($1 * 8)) -N 8 "$COUNTOPS" | tr -d ' '
}

# costs MOST OPCODE COMMAND...: it succeeds with so many such requests at most.
costs() {
	most=$1
	opcode=$2
	shift 2
	from=$(count "$opcode")
	"$@" >/dev/null || return 1
	n=$(($(count "$opcode") - from))
	echo "$n requests $opcode, allowed $most"
	[ "$n" -le "$most" ]
}

# The counter sees what it should: the same, with so many at least.
counts() {
	not costs $(($1 - 1)) "$2" "$3" "$4" "$5" "$6"
}

write_lines() {
	limit python3 -c 'import sys
with open(sys.argv[1], "wb", buffering=0) as f:
    for i in range(int(sys.argv[2])):
        f.write(b"line\n")' "$1" "$FILES"
}

local_files() {
	mkdir "$WORK/local" &&
		for i in $(seq "$FILES"); do
			echo "$i" >"$WORK/local/$i"
		done
}

check "the nodes start" start_nodes "${1:-1}"
check "files elsewhere" local_files
check "cp -r" limit cp -r "$WORK/local" "$MNT/files"
check "requests are counted" counts "$FILES" "$WRITE" \
	limit cp -r "$WORK/local" "$MNT/counted"

check "ls -l asks the node twice at most" \
	costs 2 "$GETXATTR" limit ls -l "$MNT/files"
check "ls -l --color as well" \
	costs 2 "$GETXATTR" limit ls -l --color=always "$MNT/files"
check "and never for a list" \
	costs 0 "$LISTXATTR" limit ls -l --color=always "$MNT/files"
check "writing never asks" costs 0 "$GETXATTR" write_lines "$MNT/lines"
check "nor does cat" costs 0 "$GETXATTR" \
	in_shell sh 'cat "$1"/*' "$MNT/files"
check "nor do tar and find" costs 0 "$GETXATTR" in_shell sh \
	'tar cf /dev/null -C "$1" . && find "$1" -size +0' "$MNT/files"

# Files are asked for their ACL once each, by cp, and refused at once.
check "cp -a to the node asks it nothing" costs 2 "$GETXATTR" \
	limit cp -a "$WORK/local" "$MNT/to"
check "and sets an ACL once a file, in vain" costs $((FILES + 2)) "$SETXATTR" \
	limit cp -a "$WORK/local" "$MNT/to2"
check "cp -a from the node asks once a file" costs $((FILES + 4)) "$GETXATTR" \
	limit cp -a "$MNT/files" "$WORK/from"
# How long the list is, and the list.
check "and for its attributes twice" costs $((FILES * 2 + 4)) "$LISTXATTR" \
	limit cp -a "$MNT/files" "$WORK/from2"

check "the other nodes stop" stop_cluster
finish
