#!/bin/sh
#
# Others have filled the disk to the last byte: writes say so, rm works, the node
# starts, and writing works again when their files are gone.

# shellcheck source=tests/integration/lib/lib.sh
. "$(dirname "$0")/../lib/lib.sh"

need_fuse
need_own_disk 512

# The node has room put by: that is why it goes on without any.
has_ballast() {
	test -s "$DATA/ballast"
}

free_kib() {
	df --output=avail -k "$DISK" | tail -n 1
}

# Somebody else's file takes all that is free; not what the node frees then.
take_all() {
	free=$(free_kib)
	fallocate -l $(((free - 1024) * 1024)) "$DISK/else" &&
		{ head -c 1M /dev/zero >>"$DISK/else" || :; }
}

# To the last byte, whatever is freed meanwhile.
take_more() {
	head -c 1G /dev/zero >>"$DISK/else"
	[ "$(free_kib)" -le 64 ]
}

# The node gives its room only when it is written to.
take_ballast() {
	write_key v0
	take_more && not has_ballast
}

write_key() {
	in_shell bash 'echo "$1" >"$2"' "$1" "$MNT/key"
}

write_is_refused() {
	fails_with "No space left on device" write_key v0
}

check "the node starts" start_node
check "files" in_shell bash 'for i in 1 2 3 4 5 6; do
	head -c 100000 /dev/urandom >"$1/file-$i" || exit 1
done' "$MNT"
check "the node has room put by" poll has_ballast
check "somebody else takes all that is free" take_all
check "writing is refused" poll write_is_refused
check "rm works" limit rm "$MNT/file-1"
check "kill -9" kill_node
check "the node starts on this disk" start_node
check "rm works" limit rm "$MNT/file-2"
check "the other file goes" rm "$DISK/else"
check "writing works again, by itself" poll write_key v4

check "the node has room put by again" poll has_ballast
check "somebody else takes all that is free" take_all
check "kill -9, before the node has seen it" kill_node
check "the node starts on this disk" start_node
check "rm works" limit rm "$MNT/file-3"
check "writing is refused" poll write_is_refused

check "somebody else takes what was put by" poll take_ballast
check "rm works all the same" limit rm "$MNT/file-4"
check "the node stops" stop_node
check "somebody else takes what that freed" poll take_more
check "the next start says what to do" \
	refuses 1 "the disk is full: remove" --bootstrap
check "the other file goes" rm "$DISK/else"
check "the node starts" start_node
check "what was removed is gone" not test -e "$MNT/file-4"
check "what was not is there" limit test -e "$MNT/file-5"
check "writing works again, by itself" poll write_key v5
check "the key" holds "$MNT/key" v5

finish
