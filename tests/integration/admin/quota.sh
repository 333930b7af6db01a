#!/bin/sh
#
# --quota-bytes and --max-inodes: df shows them, what goes beyond them is
# refused, and what makes room works. In a cluster it is the leader's.

# shellcheck source=tests/integration/lib/lib.sh
. "$(dirname "$0")/../lib/lib.sh"
# shellcheck source=tests/integration/lib/cluster_lib.sh
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse

MIB=1048576

# df_says DIR FIELD VALUE
df_says() {
	is "$3" df_of "$1" "$2"
}

df_of() {
	limit df --output="$2" -B1 "$1" | tail -n 1 | tr -d ' '
}

write() {
	in_shell bash 'echo "$2" >"$1"' "$1" "$2"
}

append() {
	in_shell bash 'head -c "$2" /dev/zero | dd bs=1M of="$1" \
		oflag=append conv=notrunc status=none' "$1" "$2"
}

fill() {
	for i in 1 2 3 4; do
		append "$1/f$i" "$MIB" || return 1
	done
}

# The rules, on the mount DIR; the limits are 4 MiB and 12 inodes.
check_limits() {
	dir=$1
	check "df shows the quota" df_says "$dir" size $((4 * MIB))
	check "of which nothing is used" df_says "$dir" used 0
	check "df -i shows the inodes" df_says "$dir" itotal 12
	check "of which the root is one" df_says "$dir" iavail 11
	check "four files of a MiB each" fill "$dir"
	check "are all that there is room for" df_says "$dir" avail 0
	check "a byte more is refused" \
		fails_with "No space left on device" append "$dir/f1" 1
	check "as .error says" \
		limit grep -q "write /f1: not applied: --quota-bytes" "$dir/.error"
	check "the file is as it was" is "$MIB" limit stat -c %s "$dir/f1"
	check "a new value is refused" \
		fails_with "No space left on device" write "$dir/new" value
	check "and is not there" limit test ! -e "$dir/new"
	check "so is growing by truncate" \
		fails_with "No space left on device" limit truncate -s 2M "$dir/f1"
	check "so is a symbolic link" \
		fails_with "No space left on device" limit ln -s f1 "$dir/l"
	check "an empty file is not" limit touch "$dir/empty"
	check "nor is a directory" limit mkdir "$dir/d"
	check "nor another name" limit ln "$dir/f1" "$dir/d/f1"
	check "nor a rename" limit mv "$dir/f4" "$dir/d/f4"
	check "overwriting works" limit dd if=/dev/zero of="$dir/f1" bs=1M \
		count=1 conv=notrunc status=none
	check "so does a smaller value" write "$dir/f2" small
	check "now there is room" append "$dir/f3" 1000
	check "cutting off works" limit truncate -s 0 "$dir/f3"
	check "so does rm" limit rm "$dir/f1" "$dir/d/f1"
	check "its space is free" poll df_says "$dir" used $((MIB + 4096))

	check "files up to the limit" in_shell bash \
		'for i in 1 2 3 4 5 6; do touch "$1/i$i" || exit 1; done' "$dir"
	check "all inodes are used" df_says "$dir" iavail 0
	check "one more is refused" \
		fails_with "No space left on device" limit mkdir "$dir/more"
	check "so is a file" \
		fails_with "No space left on device" limit touch "$dir/more"
	check "its directory can be changed all the same" in_shell sh \
		'exec 3>"$1/more" && chmod 755 "$1" && ! echo v >&3' "$dir"
	check "another name is not" limit ln "$dir/i1" "$dir/i1b"
	check "after rm" limit rm "$dir/i1" "$dir/i1b" "$dir/i2"
	check "there is room" poll limit mkdir "$dir/more"
}

# ---- One node ---------------------------------------------------------

LIMITS="--quota-bytes 4MiB --max-inodes 12"
# shellcheck disable=SC2086 # Two options.
check "a node with little room" start_node $LIMITS
check_limits "$MNT"
check "it starts with less" restart_node --quota-bytes 4K --max-inodes 3
check "df shows that" df_says "$MNT" size 4096
check "and that nothing is left" df_says "$MNT" avail 0
check "a file can be read" limit cmp -n 1000000 "$MNT/d/f4" /dev/zero
check "and be cut off" limit truncate -s 100 "$MNT/d/f4"
check "but not grow" \
	fails_with "No space left on device" limit truncate -s 5000 "$MNT/d/f4"
check "and be removed" limit rm -r "$MNT/d"
check "it starts without limits" restart_node --quota-bytes 0 --max-inodes 0
check "and takes what it could not" append "$MNT/big" $((5 * MIB))
check "df shows the disk" [ "$(df_of "$MNT" size)" -gt $((5 * MIB)) ]
check "the node stops" stop_node

# ---- Three nodes, of which the leader counts --------------------------

start_limited() {
	# shellcheck disable=SC2086 # Two options.
	start_cluster 1 $LIMITS &&
		join_node 2 --quota-bytes 1MiB --max-inodes 0 &&
		join_node 3 --quota-bytes 1MiB --max-inodes 0
}

# Filled through all of them at the same time, to the last byte.
fill_everywhere() {
	pids=
	for i in 1 2 3; do
		in_shell bash 'while head -c 65536 /dev/zero | dd of="$1/log$2" \
				bs=64K oflag=append conv=notrunc status=none; do
				:
			done' "$WORK/m$i" "$i" 2>/dev/null &
		pids="$pids $!"
	done
	for pid in $pids; do
		wait "$pid" || return 1
	done
	is $((4 * MIB)) df_of "$WORK/m1" used
}

sizes() {
	limit stat -c '%n %s %i' "$1"/log* | sed "s,$1/,,"
}

same_everywhere() {
	[ "$(sizes "$WORK/m1")" = "$(sizes "$WORK/m2")" ] &&
		[ "$(sizes "$WORK/m1")" = "$(sizes "$WORK/m3")" ]
}

check "three nodes with different limits" start_limited
check "are filled through all of them" fill_everywhere
check "and are the same" same_everywhere
check "a follower refuses" fails_with "No space left on device" \
	append "$WORK/m2/log2" 1
check "and removes" limit rm "$WORK/m3/log1"
check "which makes room on the others" poll append "$WORK/m2/log2" 4096
check "all nodes stop" stop_cluster

finish
