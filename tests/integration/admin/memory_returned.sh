#!/bin/sh
#
# Checks that a daemon returns the memory of a burst to the kernel. It does that once a minute.

. "$(dirname "$0")/../lib/lib.sh"

need_fuse
[ -z "$SANITIZER" ] || skip_all "a sanitizer has its own allocator"
WAIT_LIMIT=$((WAIT_LIMIT + 120))
POLL_PERIOD=1

resident_mib() {
	awk '$1 == "RssAnon:" { print int($2 / 1024) }' "/proc/$NODE_PID/status"
}

is_below() {
	[ "$(resident_mib)" -lt "$1" ]
}

head -c 32M /dev/urandom >"$WORK/large"
must "a node starts" start_node
must "large files are copied at once" in_shell sh 'for i in $(seq 16); do cp "$1" "$2/$i" & done; wait' \
	"$WORK/large" "$MNT"
BURST=$(resident_mib)
check "the daemon shrinks to half of its size after the burst" poll is_below $((BURST / 2))
echo "# $BURST MiB after the burst, and $(resident_mib) MiB later"
check "the files are intact" limit cmp "$WORK/large" "$MNT/16"

finish
