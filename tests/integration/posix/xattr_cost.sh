#!/bin/sh
#
# Counts the FUSE requests for extended attributes, which tools and the kernel
# query constantly. Reading and writing must cause none, and ls -l at most two
# for a whole directory.
#
# Usage: xattr_cost.sh [NODES]

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse

FILES=200
export COUNTOPS="$WORK/ops"
NODE_PRELOAD=$TOOLS/countops.so

# Opcodes from <linux/fuse.h>.
WRITE=16
SETXATTR=21
GETXATTR=22
LISTXATTR=23

# count OPCODE: prints the number of such requests so far.
count() {
	od -An -t u8 -j $(($1 * 8)) -N 8 "$COUNTOPS" | tr -d ' '
}

# costs MOST OPCODE COMMAND...: expects success with at most MOST such requests.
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

# counts LEAST OPCODE COMMAND...: expects at least LEAST requests, which shows
# that the counter works.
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

must "the nodes start" start_nodes "${1:-1}"
check "local files are created" local_files
check "cp -r" limit cp -r "$WORK/local" "$MNT/files"
check "requests are counted" counts "$FILES" "$WRITE" \
	limit cp -r "$WORK/local" "$MNT/counted"

check "ls -l sends at most two GETXATTR" \
	costs 2 "$GETXATTR" limit ls -l "$MNT/files"
check "ls -l --color sends at most two GETXATTR" \
	costs 2 "$GETXATTR" limit ls -l --color=always "$MNT/files"
check "ls -l --color sends no LISTXATTR" \
	costs 0 "$LISTXATTR" limit ls -l --color=always "$MNT/files"
check "writing sends no GETXATTR" costs 0 "$GETXATTR" write_lines "$MNT/lines"
check "cat sends no GETXATTR" costs 0 "$GETXATTR" \
	in_shell sh 'cat "$1"/*' "$MNT/files"
check "tar and find send no GETXATTR" costs 0 "$GETXATTR" in_shell sh \
	'tar cf /dev/null -C "$1" . && find "$1" -size +0' "$MNT/files"

# cp gets or sets the ACL of each file once, which the daemon refuses at once.
check "cp -a to the mount sends at most two GETXATTR" costs 2 "$GETXATTR" \
	limit cp -a "$WORK/local" "$MNT/to"
check "cp -a to the mount sends one SETXATTR per file" \
	costs $((FILES + 2)) "$SETXATTR" \
	limit cp -a "$WORK/local" "$MNT/to2"
check "cp -a from the mount sends one GETXATTR per file" \
	costs $((FILES + 4)) "$GETXATTR" \
	limit cp -a "$MNT/files" "$WORK/from"
# One request for the length of the list, and one for the list.
check "cp -a from the mount sends two LISTXATTR per file" \
	costs $((FILES * 2 + 4)) "$LISTXATTR" \
	limit cp -a "$MNT/files" "$WORK/from2"

check "the other nodes stop" stop_cluster
finish
