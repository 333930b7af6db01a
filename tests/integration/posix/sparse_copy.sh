#!/bin/sh
#
# Tests that copy_file_range(2) within the mount keeps holes, and every byte.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse
MIB=1048576

# copies SIZE OLD_SIZE OFFSET...: copies a file that has some bytes at these offsets into
# one of OLD_SIZE other bytes, which node 1 has written. Sets $CHANGES to the copy's events.
copies() {
	CHANGES=$(limit python3 -c 'import os, sys
work, size, old_size, *offsets = sys.argv[1], *map(int, sys.argv[2:])
revision = lambda: int(open(f"{work}/m2/.revision").read())
source, target = (os.open(f"{work}/m2/{name}", os.O_RDWR | os.O_CREAT) for name in ("from", "to"))
for fd in source, target:
    os.ftruncate(fd, 0)
os.ftruncate(source, size)
for offset in offsets:
    os.pwrite(source, b"x", offset)
with open(f"{work}/m1/to", "r+b") as other:
    other.write(b"o" * old_size)
before = revision()
assert os.copy_file_range(source, target, size) == size
print(revision() - before)
wanted = open(f"{work}/m1/from", "rb").read() + b"o" * (old_size - size)
assert open(f"{work}/m1/to", "rb").read() == wanted' "$WORK" "$@")
}

# copies_in N ARGUMENT...: the copy takes N changes.
copies_in() {
	wanted=$1
	shift
	copies "$@" && is "$wanted" echo "$CHANGES"
}

must "the nodes start" start_cluster 2
check "a hole takes one write at each end" copies_in 2 $((50 * MIB)) 0
check "the data between holes is copied" copies_in 5 $((50 * MIB)) 0 \
	0 5 $((10 * MIB - 1)) $((10 * MIB)) $((30 * MIB + 4097)) $((50 * MIB - 1))
check "a copy of one part stays one change" copies_in 1 "$MIB" 0 5
check "a copy of one more byte is whole" copies $((MIB + 1)) 0 $((MIB - 1))
check "a hole replaces the target's bytes" copies $((9 * MIB)) $((3 * MIB + 7)) $((2 * MIB))
check "it keeps the target's bytes after the copy" copies $((3 * MIB)) $((4 * MIB))
check "the nodes stop" stop_cluster
finish
