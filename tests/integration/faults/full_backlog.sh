#!/bin/sh
#
# Fills the disk just after a large copy that RocksDB has not compacted yet.
# Removing enough files must free the space, even after a compaction has failed.

. "$(dirname "$0")/../lib/lib.sh"

need_fuse
[ -z "$SANITIZER" ] || skip_all "a sanitizer is too slow to build a backlog"
need_own_disk 10240 # Large enough that compaction is postponed.
head -c 60M /dev/urandom >"$WORK/value"

copy() {
	for number in 1 2 3 4 5 6 7 8; do
		limit cp "$WORK/value" "$MNT/f$number" || return 1
	done
}

# has_free COMPARISON MEBIBYTES: tests the disk's free space, e.g. -gt 64.
has_free() {
	test "$(df --output=avail -B1M "$DISK" | tail -n 1)" "$@"
}

put() {
	(echo value >"$MNT/key") 2>/dev/null
}
is_refused() {
	! put
}

must "the node starts" start_node --disk-reserve 128MiB
check "480 MiB are copied" copy
# The next process does not know that compaction was postponed.
check "it is killed" kill_node
fill_disk_leaving 20
must "it starts on a full disk" start_node --disk-reserve 128MiB
check "writes are refused" poll is_refused
check "too little is removed" limit rm "$MNT/f1"
check "the compaction runs out of space" poll has_free -lt 10
check "it releases the space that it took" poll has_free -gt 64
check "enough is removed" limit rm "$MNT"/f[2-7]
check "the space is freed" poll has_free -gt 400
check "writes succeed again" poll put
check "the remaining file is intact" limit cmp "$WORK/value" "$MNT/f8"
check "the node stops" stop_node
check "the database is consistent" limit "$HUFFCTL" check --data-dir "$DATA"

finish
