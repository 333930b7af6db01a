#!/bin/sh
#
# Tests read views. A program that reads a file sequentially, forwards or
# backwards, sees one version however often the value is replaced. A program
# that starts again or reads at random offsets sees the newest version.
#
# Usage: read_view.sh [NODES]
#
# With several nodes, one is read and another is written.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse

SIZE=900000

version() {
	head -c "$2" /dev/zero | tr '\0' "$1" >"$WORK/$1"
}

put() {
	limit cp "$WORK/$1" "$ELSEWHERE/key"
}

begin_reading() {
	exec 3<"$MNT/key"
	limit dd bs=65536 count=1 status=none <&3 >"$WORK/read"
}

read_next_block() {
	limit dd bs=65536 count=1 status=none <&3 >>"$WORK/read"
}

# A cat that splices would stop at the new size; see "cat and cp" in docs/reference/kernel.md.
read_rest() {
	limit dd bs=65536 status=none <&3 >>"$WORK/read"
	exec 3<&-
}

read_is() {
	cmp "$WORK/$1" "$WORK/read"
}

# Alternates three versions under four readers, which must see complete ones.
many_readers() {
	pids=
	for reader in 1 2 3 4; do
		"$TOOLS/watch_value" -t 3600 "$MNT/key" "$WORK/a" "$WORK/b" "$WORK/c" \
			>"$WORK/watch.$reader" 2>&1 &
		pids="$pids $!"
		track_pid "$!"
	done
	for reader in 1 2 3 4; do
		poll grep -q watching "$WORK/watch.$reader"
	done
	for _ in 1 2 3 4 5 6 7 8 9 10; do
		put a && put b && put c || return 1
	done
	bad=0
	for pid in $pids; do
		kill -TERM "$pid"
		wait "$pid" || bad=1
		untrack_pid "$pid"
	done
	cat "$WORK"/watch.*
	return "$bad"
}

# Reads blocks in the given order, and replaces the value after each one.
sequential_reads_see_one_version() {
	limit python3 -c 'import os, sys
key, size, order = sys.argv[1], int(sys.argv[2]), sys.argv[3]
block = 65536

def replace(letter):
    fd = os.open(sys.argv[4], os.O_WRONLY | os.O_TRUNC)
    assert os.write(fd, letter * size) == size
    os.close(fd)

offsets = list(range(0, size, block))
if order == "backwards":
    offsets.reverse()
replace(b"a")
fd = os.open(key, os.O_RDONLY)
seen = set()
for n, offset in enumerate(offsets):
    os.lseek(fd, offset, os.SEEK_SET)
    seen |= set(os.read(fd, block))
    replace(b"bcd"[n % 3:n % 3 + 1])
assert seen == set(b"a"), "a mixed value: " + repr(bytes(seen))
for offset in size - 1, 0, 5, 4, 9:
    for letter in b"xy":
        replace(bytes([letter]))
        assert os.pread(fd, 1, offset)[0] == letter, "still the old value"' \
		"$MNT/key" "$SIZE" "$1" "$ELSEWHERE/key"
}

# If the size is a multiple of its block size, tac reads the last block, then
# end of file, and only then the earlier blocks.
read_like_tac() {
	limit python3 -c 'import os, sys
block = 8192

def replace(letter):
    with open(sys.argv[2], "wb") as f:
        f.write(letter * 3 * block)

def read_block(n):
    os.lseek(fd, n * block, os.SEEK_SET)
    return os.read(fd, block)[:1]

for blocks, expected in (((3, 2, 3, 1, 0), b"bbb"), ((2, 3, 2), b"ac"),
                         ((1, 2, 3, 1), b"aad"), ((2, 3, 3, 1), b"ad")):
    fd = os.open(sys.argv[1], os.O_RDONLY)
    seen = b""
    for n, letter in zip(blocks, b"abcde"):
        replace(bytes([letter]))
        seen += read_block(n)
    assert seen == expected, (blocks, seen)' "$MNT/key" "$ELSEWHERE/key"
}

# Unlike tac, this reader has finished when it reaches the end of the file.
skip_header_and_rewind() {
	limit python3 -c 'import sys

def replace(value):
    with open(sys.argv[2], "wb") as f:
        f.write(value)

replace(b"head old")
with open(sys.argv[1], "rb", buffering=0) as f:
    f.seek(4)
    f.read()
    replace(b"head new")
    f.seek(0)
    print(f.read().decode())' "$MNT/key" "$ELSEWHERE/key"
}

# bash reads a block for each line and then seeks back to the end of the line.
lines_come_from_one_version() {
	limit seq 100 >"$MNT/key"
	# shellcheck disable=SC2016 # The inner shell expands it.
	limit bash -c 'while read -r line; do
		echo "$line"
		echo "another value" >"$2"
	done <"$1"' bash "$MNT/key" "$ELSEWHERE/key" >"$WORK/read"
	seq 100 | cmp - "$WORK/read"
}

work_list() {
	in_shell bash 'echo 1 >"$1"
		while read -r n; do
			printf %s "$n"
			[ "$n" = 5 ] || echo $((n + 1)) >>"$2"
		done <>"$1"' "$MNT/list" "$ELSEWHERE/list"
}

version a "$SIZE"
version b "$SIZE"
version c 100
must "the nodes start" start_nodes "${1:-1}"
check "a large value is written" put a
check "a reader begins" begin_reading
check "it is replaced by another" put b
check "the reader continues" read_next_block
check "it is replaced by a short one" put c
check "the reader continues" read_next_block
check "it is removed" limit rm "$ELSEWHERE/key"
check "the reader reaches the end" read_rest
check "it has read the first version" read_is a

check "a value is written" put b
check "a reader begins" begin_reading
check "lines are added" in_shell sh 'echo added >>"$1"' "$ELSEWHERE/key"
check "the value is made shorter" limit truncate -s 10 "$ELSEWHERE/key"
check "the reader reaches the end" read_rest
check "it has read the earlier version" read_is b

check "a short value is written" put c
exec 3<"$MNT/key"
: >"$WORK/read"
check "it is read to its end" \
	limit dd bs=65536 count=2 status=none of="$WORK/read" <&3
check "the reader got that value" read_is c
check "a line is added" in_shell sh 'echo added >>"$1"' "$ELSEWHERE/key"
check "a read past the old end returns the new line" is added limit cat <&3
exec 3<&-

# tail reads exactly as many bytes as the file has, so it never reads at EOF.
tail -f -s 0.1 "$MNT/key" >"$WORK/read" &
tail=$!
track_pid "$tail"
check "tail -f shows what is there" poll grep -q 'added$' "$WORK/read"
for line in one two three; do
	check "a line is added" in_shell sh "echo $line >>\"\$1\"" "$ELSEWHERE/key"
	check "tail -f shows it" poll grep -qx "$line" "$WORK/read"
done
kill "$tail"
wait "$tail" 2>/dev/null || true
untrack_pid "$tail"

check "blocks read forwards come from one version" sequential_reads_see_one_version forwards
check_if_inspectable "blocks read backwards come from one version" \
	sequential_reads_see_one_version backwards
check_if_inspectable "a check for end of file does not end a backward read" read_like_tac
check "another reader that rewinds after end of file sees the new value" \
	is "head new" skip_header_and_rewind
check_if_inspectable "lines that bash reads come from one version" lines_come_from_one_version
check "a loop over a file opened read-write sees what it appends" \
	is 12345 work_list
version a "$SIZE"
version b "$SIZE"
check "a value is written" put a
check "concurrent readers see only complete versions" many_readers

check "the other nodes stop" stop_cluster
finish
