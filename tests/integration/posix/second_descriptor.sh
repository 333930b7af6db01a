#!/bin/sh
#
# Checks when close(2) commits a truncation if the program has the file open twice.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse
is_inspectable || skip_all "$NOT_INSPECTABLE"

# Prints what the other node has after the close. A child keeps the truncating
# descriptor, so that only the close can commit, and not the release after it.
PROGRAM='import sys
from os import *
here, there, first, truncating, step = sys.argv[1:]
other = open(here, eval(first))
if step == "write":
    write(other, b"old")
fd = open(here, eval(truncating) | O_TRUNC)
done = pipe()
if fork() == 0:
    close(done[1])
    _exit(len(read(done[0], 1)))
if step == "dup":
    dup(fd)
close(fd)
print(read(open(there, O_RDONLY), 9).decode() or "empty")'

# leaves VALUE FIRST_FLAGS TRUNCATING_FLAGS STEP
leaves() {
	key=key$COUNT
	in_shell sh 'printf old >"$1"' "$WORK/m1/$key" &&
		is "$1" limit python3 -c "$PROGRAM" "$WORK/m2/$key" "$WORK/m1/$key" "$2" "$3" "$4"
}

must "two nodes start" start_cluster 2
check "close empties a file that is also open for appending" \
	leaves empty 'O_WRONLY|O_APPEND' O_WRONLY none
check "close empties a file that is also open for reading and writing" \
	leaves empty O_RDWR O_WRONLY none
check "close empties a file that the program has written through another open" \
	leaves empty O_WRONLY O_WRONLY write
for flags in O_WRONLY O_RDWR 'O_WRONLY|O_APPEND'; do
	check "the old value stays while a copy of a descriptor with $flags is open" \
		leaves old 'O_RDWR|O_APPEND' "$flags" dup
done
check "the nodes stop" stop_cluster

finish
