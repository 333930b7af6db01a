#!/bin/sh
#
# Checks that execve(2) does not deadlock while the program has a truncated or
# new file open and unwritten. Before Linux 6.1.189 and 6.12.111, reading /proc
# of such a program blocks until the daemon has answered its FLUSH.

. "$(dirname "$0")/../lib/lib.sh"

need_fuse

# exec_together PREFIX: eight programs, twice the number of FUSE workers, each
# open a file PREFIX0 to PREFIX7 and then call execve(2) at the same time.
exec_together() {
	limit python3 -c 'import os, sys
opened, notify = os.pipe()
go, start = os.pipe()
for i in range(8):
    if os.fork() == 0:
        os.close(start)
        os.open(sys.argv[1] + str(i), os.O_WRONLY | os.O_CREAT | os.O_TRUNC)
        os.write(notify, b".")
        os.read(go, 1)
        os.execv("/bin/true", ["true"])
os.close(notify)
for i in range(8):
    assert os.read(opened, 1) == b"."
os.close(start)
for i in range(8):
    assert os.wait()[1] == 0' "$MNT/$1"
}

are_empty() {
	in_shell sh 'for i in 0 1 2 3 4 5 6 7; do
		[ -f "$1$i" ] && [ ! -s "$1$i" ] || exit 1
	done' "$MNT/$1"
}

must "the node starts" start_node
check "eight keys have a value" in_shell sh \
	'for i in 0 1 2 3 4 5 6 7; do echo old >"$1$i" || exit 1; done' "$MNT/k"
check "execve returns with truncated files open" exec_together k
check "the files become empty" poll are_empty k
check "execve returns with new files open" exec_together new
check "the files are created" poll are_empty new
check "an inherited duplicate writes the value after execve" limit python3 -c '
import os, sys
os.dup2(os.open(sys.argv[1], os.O_WRONLY | os.O_TRUNC), 1)
os.execv("/bin/echo", ["echo", "new"])' "$MNT/k0"
check "the value is stored" holds "$MNT/k0" new
check ".health answers" limit cat "$MNT/.health"

finish
