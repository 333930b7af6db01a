#!/bin/sh
#
# mv: one change, over what is there or not, of files and of trees.

# shellcheck source=tests/integration/lib/lib.sh
. "$(dirname "$0")/../lib/lib.sh"

need_fuse

write() {
	in_shell sh 'echo "$2" >"$1"' "$1" "$2"
}

# The name always exists, and is always whole, while it is replaced by mv.
mv_is_atomic() {
	echo 1 >"$WORK/1"
	echo 2 >"$WORK/2"
	write "$MNT/target" 1
	"$TOOLS/watch_value" -t 3600 "$MNT/target" "$WORK/1" "$WORK/2" \
		>"$WORK/watch" &
	watcher=$!
	note_pid "$watcher"
	poll grep -q watching "$WORK/watch" || return 1
	in_shell sh 'for i in 1 2 1 2 1 2 1 2 1 2 1 2 1 2 1 2 1 2 1 2; do
		echo $i >"$1.new" && mv "$1.new" "$1" || exit 1
	done' "$MNT/target"
	moved=$?
	kill -TERM "$watcher"
	wait "$watcher"
	watched=$?
	forget_pid "$watcher"
	cat "$WORK/watch"
	[ "$moved" = 0 ] && [ "$watched" = 0 ]
}

one_file() {
	limit rm -f "$MNT/to" && write "$MNT/from" new
}

two_files() {
	write "$MNT/from" new && write "$MNT/to" old
}

# renameat2(2) with RENAME_EXCHANGE, which mv has not learnt everywhere.
exchange() {
	limit python3 -c 'import ctypes, os, sys
libc = ctypes.CDLL(None, use_errno=True)
old, new = map(os.fsencode, sys.argv[1:])
if libc.renameat2(-100, old, -100, new, 2) != 0:
    sys.exit(os.strerror(ctypes.get_errno()))' "$1" "$2"
}

check "the node starts" start_node
check "a file" write "$MNT/a" a
check "is renamed" limit mv "$MNT/a" "$MNT/b"
check "the old name is gone" limit test ! -e "$MNT/a"
check "the new one has the value" holds "$MNT/b" a
check "another file" write "$MNT/c" c
check "is replaced" limit mv "$MNT/b" "$MNT/c"
check "by it" holds "$MNT/c" a
check "the name stays, with one of the values" mv_is_atomic
check "a rename is one entry" one_entry one_file limit mv "$MNT/from" "$MNT/to"
check "so is one over a file" one_entry two_files limit mv "$MNT/from" "$MNT/to"
check "which has the other value" holds "$MNT/to" new
check "so is an exchange" one_entry two_files exchange "$MNT/from" "$MNT/to"
check "the one" holds "$MNT/to" new
check "for the other" holds "$MNT/from" old

check "a tree" limit mkdir -p "$MNT/tree/x/y"
check "with a file" write "$MNT/tree/x/y/f" deep
check "is renamed" limit mv "$MNT/tree" "$MNT/wood"
check "and is whole" holds "$MNT/wood/x/y/f" deep
check "into itself is refused" \
	fails_with "subdirectory of itself" limit mv "$MNT/wood" "$MNT/wood/x"
check "a directory over an empty one" limit mkdir "$MNT/empty"
check "replaces it" limit mv -T "$MNT/wood" "$MNT/empty"
check "with all that is in it" holds "$MNT/empty/x/y/f" deep
check "a directory over one that is not empty" limit mkdir "$MNT/other"
check "is refused" \
	fails_with "Directory not empty" limit mv -T "$MNT/other" "$MNT/empty"
check "also if its only file has not been written to yet" \
	fails_with "Directory not empty" in_shell sh \
	'cd "$1" && mkdir job && exec 3>job/log && mv -T other job' "$MNT"
check "a file over a directory is refused" \
	fails_with "directory" limit mv -T "$MNT/c" "$MNT/other"
check "mv -n" write "$MNT/n" n
check "does not replace" limit mv -n "$MNT/n" "$MNT/c"
check "what exists" holds "$MNT/c" a
check "between directories" limit mv "$MNT/n" "$MNT/other/n"
check "it is there" holds "$MNT/other/n" n
check "sed -i" limit sed -i s/a/A/ "$MNT/c"
check "replaces" holds "$MNT/c" A
check "all of it survives a crash" kill_node
check "the node starts again" start_node
check "the file" holds "$MNT/c" A
check "the tree" holds "$MNT/empty/x/y/f" deep

finish
