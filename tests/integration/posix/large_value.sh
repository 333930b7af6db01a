#!/bin/sh
#
# Writes, reads, truncates, extends, replaces and removes a value that is larger
# than the daemon's memory budget, and checks the daemon's peak memory.
#
# Usage: large_value.sh [MEBIBYTES]

. "$(dirname "$0")/../lib/lib.sh"

need_fuse

MEBIBYTES=${1:-256}
SIZE=$((MEBIBYTES * 1024 * 1024))
# The budget: 64 MiB of commands in flight, 64 MiB not yet applied, 32 MiB each
# for RocksDB's block cache and memtables, and the program itself.
MEMORY_KIB_MAX=$((200 * 1000))
CALL_LIMIT=$TEST_TIMEOUT

# print_pattern BYTES: prints a value in which every 4 KiB block is different.
print_pattern() {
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
	[ -z "$SANITIZER" ] || return 0 # A sanitizer uses far more memory.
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

# Checks the usage that the store reports, not the size of the data directory.
is_empty_again() {
	used=$(df -k --output=used "$MNT" | tail -n 1)
	echo "$used KiB in use"
	[ "$used" -lt 1024 ]
}

print_pattern "$SIZE" >"$WORK/value"
must "the node starts" start_node --disk-reserve 1M
check "$MEBIBYTES MiB are written" timed write_it
echo "# in $took ms"
check "the size is right" has_size "$SIZE"
check "they are read back" timed limit cmp "$WORK/value" "$MNT/key"
echo "# in $took ms"
check "the daemon stayed small" is_small
echo "# $(cat "$OUTPUT")"

check "a part in the middle is replaced" in_shell sh '
	printf middle | dd of="$1" bs=1 seek="$2" conv=notrunc status=none' \
	"$MNT/key" $((SIZE / 2 + 4093))
printf middle | dd of="$WORK/value" bs=1 seek=$((SIZE / 2 + 4093)) \
	conv=notrunc status=none
check "the rest is unchanged" limit cmp "$WORK/value" "$MNT/key"

check "the node is killed" kill_node
must "the node starts again" start_node --disk-reserve 1M
check "the value is there" limit cmp "$WORK/value" "$MNT/key"

CUT=$((SIZE / 3 + 1))
check "the value is truncated" limit truncate -s "$CUT" "$MNT/key"
truncate -s "$CUT" "$WORK/value"
check "the remainder is right" limit cmp "$WORK/value" "$MNT/key"
check "the value is extended" limit truncate -s "$SIZE" "$MNT/key"
truncate -s "$SIZE" "$WORK/value"
check "the extension reads as zeros" limit cmp "$WORK/value" "$MNT/key"
check "it is replaced by a short one" in_shell sh 'echo short >"$1"' "$MNT/key"
check "only the short value remains" holds "$MNT/key" short
check "it is written again" write_it
check "it is removed" limit rm "$MNT/key"
check "its space is freed" poll is_empty_again
check "the daemon stayed small" is_small
echo "# $(cat "$OUTPUT")"

finish
