#!/bin/sh
#
# Mounts and unmounts repeatedly, by SIGTERM, umount, fusermount3 and kill -9.
# No mount or process may be left behind, and the data directory must not grow.
#
# Usage: cycles.sh [CYCLES [NODES]]
#   CYCLES  at least 8; with several nodes, the last one is cycled

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse
CYCLES=${1:-20}
NODES=${2:-1}

# cycle N: starts the node, adds a key, and ends the node in one of four ways.
cycle() {
	# shellcheck disable=SC2086 # A list of words.
	launch --name "n$NODES" $NODE_OPTIONS
	node_serves "$NODES" || return 1
	in_shell sh 'echo "$2" >"$1/key-$2" && cat "$1/key-$2"' "$MNT" "$1" &&
		[ "$(limit ls "$MNT" | wc -l)" = "$1" ] || return 1
	case $(($1 % 4)) in
	0) stop_node ;;
	1) limit umount "$MNT" && ends_with 0 ;;
	2) limit fusermount3 -u "$MNT" && ends_with 0 ;;
	3) kill_node && limit umount "$MNT" ;;
	esac || return 1
	not is_mounted "$MNT"
}

# Prints the number of files in the data directory.
files() {
	find "$DATA" -type f | wc -l
}

must "the nodes start" start_nodes "$NODES"
check "the last one stops" stop_node
n=0
while [ "$n" -lt "$CYCLES" ] && [ "$FAILED" = 0 ]; do
	n=$((n + 1))
	check "cycle $n" cycle "$n"
	[ "$n" != 8 ] || files >"$WORK/files"
done
has_not_grown() {
	echo "$(cat "$WORK/files") files, then $(files)"
	# RocksDB keeps some of its own logs, and up to four small tables.
	[ "$(files)" -le $(($(cat "$WORK/files") + 12)) ]
}
check "the data directory has not grown" has_not_grown
check "no daemon is left" not pgrep -f -- "--data-dir $DATA"

[ "$NODES" = 1 ] || check "the other nodes stop" stop_cluster
finish
