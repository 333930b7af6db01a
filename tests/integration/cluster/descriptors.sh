#!/bin/sh
#
# Checks that a daemon's open descriptors do not grow with the number of its
# callers. It keeps one file of /proc open for each of up to 64 recent ones.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse

# count TEST...: counts the descriptors of node 2 that pass these tests of find.
count() {
	find "/proc/$(pid_of 2)/fd" -mindepth 1 "$@" 2>/dev/null | wc -l
}

# RocksDB and the log bound their own files.
count_others() {
	count ! -lname '/proc/*/syscall' ! -lname "$WORK/d2/*"
}

call_often() {
	in_shell sh 'mkdir -p "$1" && for i in $(seq 50); do
		echo v | tee "$1/k" && flock "$1/k" cat "$1/k" || exit
	done >/dev/null' "$WORK/m2/a/b"
}

is_bounded() {
	[ "$(count -lname '/proc/*/syscall')" -le 64 ] &&
		[ "$(count_others)" -le "$BEFORE" ]
}

must "two nodes start" start_cluster 2
BEFORE=$(count_others)
check "150 processes use the mount" call_often
check "the descriptors are bounded" poll is_bounded
check "the nodes stop" stop_cluster

finish
