#!/bin/sh
#
# Checks that flock(1) cannot lock a directory, because the kernel would keep that lock to
# one machine.
#
# Usage: directory_locks.sh [OPTION...]     for the node

. "$(dirname "$0")/../lib/lib.sh"

need_fuse

must "the node starts" start_node "$@"
must "a directory exists" limit mkdir "$MNT/dir"
for path in . dir; do
	check "flock refuses the directory $path" fails_with "No locks available" \
		limit flock "$MNT/$path" touch "$WORK/ran"
done
check "the command of a refused flock does not run" not test -e "$WORK/ran"
check ".error says to lock a file" limit grep "dir: .*this machine only; lock a file" "$MNT/.error"
check "flock locks a file in the directory" limit flock "$MNT/dir/lock" true
check "the command of flock lists the directory" is lock limit flock --no-fork "$MNT/dir/lock" ls "$MNT/dir"
check "another program opens the directory as flock does" limit sync "$MNT/dir"
printf '#!/bin/sh\necho "$1"/*\n' >"$WORK/flock" && chmod +x "$WORK/flock"
check "a script named flock lists the directory" is "$MNT/dir/lock" limit "$WORK/flock" "$MNT/dir"
check "the node stops" stop_node

finish
