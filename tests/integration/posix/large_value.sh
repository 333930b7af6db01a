#!/bin/sh
#
# A value that is much larger than the daemon may become: written, read back,
# cut, made longer, replaced and removed.
#
# Usage: large_value.sh [MEBIBYTES]

# shellcheck source=tests/integration/lib/lib.sh
. "$(dirname "$0")/../lib/lib.sh"

need_fuse

MEBIBYTES=${1:-256}
SIZE=$((MEBIBYTES * 1024 * 1024))
# 64 MiB of commands under way, as much that is not applied yet, 32 MiB each of
# RocksDB's cache and of what it has not written yet, and the program itself.
MEMORY_KIB_MAX=$((200 * 1000))
CALL_LIMIT=$STORY_LIMIT

# of_pattern BYTES: a value of which each block of 4 KiB is another one.
of_pattern() {
	python3 -c 'import sys
left = int(sys.argv[1])
number = 0
while left > 0:
    piece = b"".join(b"%015d\n" % i * 256 for i in range(number, number + 256))
    sys.stdout.buffer.write(piece[:left])
    left -= len(piece)
    number += 256' "$1"
}

is_small() {
	[ -z "$SANITIZER" ] || return 0 # Its own bytes are many more.
	[ "$ORDINARY" = false ] || return 0
	memory=$(memory_kib "$NODE_PID")
	echo "$memory KiB, allowed $MEMORY_KIB_MAX"
	[ "$memory" -le "$MEMORY_KIB_MAX" ]
}

has_size() {
	is "$1" limit stat -c %s "$MNT/key"
}

timed() {
	begin=$(now_ms)
	"$@"
	rv=$?
	took=$(($(now_ms) - begin))
	return "$rv"
}

write_it() {
	limit sh -c 'exec cat "$1" >"$2"' sh "$WORK/value" "$MNT/key"
}

# Until the blocks are gone: what the store counts, not what it has on disk.
is_empty_again() {
	used=$(df -k --output=used "$MNT" | tail -n 1)
	echo "$used KiB in use"
	[ "$used" -lt 1024 ]
}

of_pattern "$SIZE" >"$WORK/value"
check "the node starts" start_node --disk-reserve 1M
check "$MEBIBYTES MiB are written" timed write_it
echo "# in $took ms"
check "they are there" has_size "$SIZE"
check "they are read back" timed limit cmp "$WORK/value" "$MNT/key"
echo "# in $took ms"
check "the daemon stayed small" is_small
echo "# $(cat "$OUTPUT")"

check "a part in the middle is replaced" in_shell sh '
	printf middle | dd of="$1" bs=1 seek="$2" conv=notrunc status=none' \
	"$MNT/key" $((SIZE / 2 + 4093))
printf middle | dd of="$WORK/value" bs=1 seek=$((SIZE / 2 + 4093)) \
	conv=notrunc status=none
check "and nothing else" limit cmp "$WORK/value" "$MNT/key"

check "kill -9" kill_node
check "the node starts again" start_node --disk-reserve 1M
check "the value is there" limit cmp "$WORK/value" "$MNT/key"

CUT=$((SIZE / 3 + 1))
check "it is cut" limit truncate -s "$CUT" "$MNT/key"
truncate -s "$CUT" "$WORK/value"
check "what is left is right" limit cmp "$WORK/value" "$MNT/key"
check "it is made longer" limit truncate -s "$SIZE" "$MNT/key"
truncate -s "$SIZE" "$WORK/value"
check "by zeros" limit cmp "$WORK/value" "$MNT/key"
check "it is replaced by a short one" in_shell sh 'echo short >"$1"' "$MNT/key"
check "which is all there is" holds "$MNT/key" short
check "it is written again" write_it
check "it is removed" limit rm "$MNT/key"
check "and takes no room" poll is_empty_again
check "the daemon stayed small" is_small
echo "# $(cat "$OUTPUT")"

finish
