#!/bin/sh
#
# The disk becomes full just after a large copy, of which nothing is compacted:
# the room comes back once enough is removed, also if a compaction has failed.

# shellcheck source=tests/integration/lib/lib.sh
. "$(dirname "$0")/../lib/lib.sh"

need_fuse
[ -z "$SANITIZER" ] || skip_all "so slow a copy leaves no backlog"
need_own_disk 10240 # So large that compacting is put off.
head -c 60M /dev/urandom >"$WORK/value"

copy() {
	for number in 1 2 3 4 5 6 7 8; do
		limit cp "$WORK/value" "$MNT/f$number" || return 1
	done
}

# has_free COMPARISON MEBIBYTES
has_free() {
	test "$(df --output=avail -m "$DISK" | tail -n 1)" "$@"
}

put() {
	(echo value >"$MNT/key") 2>/dev/null
}
is_refused() {
	! put
}

check "the node starts" start_node --disk-reserve 128MiB
check "480 MiB are copied" copy
# The next process does not know what this one has put off.
check "it is killed" kill_node
take_rest 20
check "it starts on a full disk" start_node --disk-reserve 128MiB
check "writes are refused" poll is_refused
check "too little is removed" limit rm "$MNT/f1"
check "the compaction runs out of room" poll has_free -lt 10
check "and gives back what it took" poll has_free -gt 64
check "enough is removed" limit rm "$MNT"/f[2-7]
check "the room comes back" poll has_free -gt 400
check "writes go on" poll put
check "what is left is whole" limit cmp "$WORK/value" "$MNT/f8"
check "the node stops" stop_node
check "nothing is wrong in the database" limit "$HUFFCTL" check --data-dir "$DATA"

finish
