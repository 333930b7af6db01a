#!/bin/sh
#
# Replicates a value that is larger than a daemon's memory budget through three
# nodes. Checks each node's peak memory, and that removing the value frees every
# disk.
#
# Usage: large_cluster.sh [MEBIBYTES]

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse

MEBIBYTES=${1:-512}
# Independent of the value's size: the budget of posix/large_value.sh, plus the
# leader's send buffers.
MEMORY_KIB_MAX=$((300 * 1000))
# An empty node: the log, the ballast, and up to 256 MiB of removed data.
DATA_KIB_MAX=$((600 * 1024))
CALL_LIMIT=$TEST_TIMEOUT

is_small() {
	memory=$(memory_kib "$(pid_of "$1")")
	echo "$memory KiB, allowed $MEMORY_KIB_MAX"
	[ -n "$SANITIZER" ] || [ "$memory" -le "$MEMORY_KIB_MAX" ]
}

frees_space() {
	data=$(kibibytes "$WORK/d$1")
	echo "$data KiB, allowed $DATA_KIB_MAX"
	[ "$data" -le "$DATA_KIB_MAX" ]
}

head -c "${MEBIBYTES}M" /dev/urandom >"$WORK/value"
# With its automatic size, the history would keep both values.
must "three nodes start" start_cluster 3 --history-bytes 256M
leader=$(leader_number 1 2 3)
for where in $((leader % 3 + 1)) "$leader"; do
	check "$MEBIBYTES MiB are written at n$where" \
		limit cp "$WORK/value" "$WORK/m$where/value$where"
	for i in 1 2 3; do
		check "they are read at n$i" \
			limit cmp "$WORK/value" "$WORK/m$i/value$where"
	done
done
for i in 1 2 3; do
	check "n$i stayed small" is_small "$i"
	echo "# $(cat "$OUTPUT")"
done
check "both are removed" in_shell sh 'rm "$1"/value*' "$WORK/m1"
for i in 1 2 3; do
	check "n$i frees their space" poll frees_space "$i"
	echo "# $(tail -n 1 "$OUTPUT")"
done
check "all stop" stop_cluster

finish
