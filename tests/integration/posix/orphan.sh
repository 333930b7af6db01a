#!/bin/sh
#
# A file that is removed while programs have it open lives on for them, and
# only for them; then its space comes back.

# shellcheck source=tests/integration/lib/lib.sh
. "$(dirname "$0")/../lib/lib.sh"

need_fuse

SIZE=8000000

# What the file system says is in use, in KiB.
used() {
	limit df --output=used -k "$MNT" | tail -n 1 | tr -d ' '
}

# Of KiB in use, more or less: a smaller file may go meanwhile, or come.
SLACK=64

takes() {
	[ "$(used)" -ge $(($1 - SLACK)) ]
}

leaves() {
	[ "$(used)" -le $(($1 + SLACK)) ]
}

open_file() {
	exec 3<"$1"
	exec 4>>"$1"
}

reads() {
	limit cat <&3 >"$WORK/read" && cmp "$1" "$WORK/read"
}

appends() {
	limit sh -c 'echo more >&4'
}

check "the node starts" start_node
echo contents >"$WORK/contents"
check "a file" limit cp "$WORK/contents" "$MNT/f"
check "is opened" open_file "$MNT/f"
check "is removed" limit rm "$MNT/f"
check "its name is gone" limit test ! -e "$MNT/f"
check "it can be read" reads "$WORK/contents"
check "it can be written" appends
echo more >"$WORK/more"
check "what was written can be read" reads "$WORK/more"
check "another file of that name" in_shell sh 'echo other >"$1"' "$MNT/f"
check "is another" holds "$MNT/f" other
check "it can be written again" appends
check "the other is as it was" holds "$MNT/f" other
check "what was written can be read" reads "$WORK/more"
exec 3<&- 4>&-

before=$(used)
head -c "$SIZE" /dev/urandom >"$WORK/big"
check "a large file" limit cp "$WORK/big" "$MNT/big"
check "takes space" takes $((before + SIZE / 1024))
check "is opened" open_file "$MNT/big"
check "is removed" limit rm "$MNT/big"
check "it can be read" reads "$WORK/big"
check "it still takes space" takes $((before + SIZE / 1024))
exec 3<&- 4>&-
check "closed, it gives its space back" poll leaves "$before"

check "a file is replaced by mv" in_shell sh 'echo old >"$1/g"' "$MNT"
echo old >"$WORK/old"
check "while it is open" open_file "$MNT/g"
check "by another" in_shell sh 'echo new >"$1/h" && mv "$1/h" "$1/g"' "$MNT"
check "the open one is as it was" reads "$WORK/old"
check "the name is the other" holds "$MNT/g" new
exec 3<&- 4>&-

check "a file is open" limit cp "$WORK/big" "$MNT/big"
check "and removed" open_file "$MNT/big"
check "when the node is killed" limit rm "$MNT/big"
check "kill -9" kill_node
exec 3<&- 4>&-
check "the node starts" start_node
check "its space comes back" poll leaves "$before"

finish
