#!/bin/sh
#
# Compares the cost of an operation among 10,000 and among 1,000,000 small
# files. Two clusters of three nodes run side by side, and one thread alternates
# between a follower of each. It measures after filling the trees, and again
# after restarting all nodes. The peak memory of each node is printed for the
# filling, for each measurement, and for a find(1) over the large tree.
#
# Usage: tests/bench/run_scale.sh [-b BUILD] [-d DIRECTORY] [-n FILES]
#                                 [-r ROUNDS] [-- DAEMON_OPTION...]
#   -b  build directory, already compiled (default: build)
#   -d  directory on the disk to measure (default: $TMPDIR or /tmp)
#   -n  number of files in the large tree (default: 1000000)
#   -r  repetitions of each operation, on random files; the figures are their
#       medians (default: 2000)

top=$(cd "$(dirname "$0")/../.." && pwd)
build=$top/build
small=10000
large=1000000
rounds=2000
while getopts b:d:n:r: option; do
	case $option in
	b) build=$(cd "$OPTARG" && pwd) || exit 2 ;;
	d) TMPDIR=$OPTARG && export TMPDIR ;;
	n) large=$OPTARG ;;
	r) rounds=$OPTARG ;;
	*) exit 2 ;;
	esac
done
shift $((OPTIND - 1))

. "$top/tests/bench/lib.sh"
. "$top/tests/integration/lib/cluster_lib.sh"
NODE_OPTIONS=$*
bench=$build/tests/bench/bench_scale
nodes="1 2 3 4 5 6" # The small tree is on the first three.

all_serve() {
	for node in "$@"; do
		node_serves "$node" >"$OUTPUT" 2>&1 || fail "node $node fails"
	done
}

# create_tree I FILES: starts nodes I to I + 2 as a cluster, and fills it.
create_tree() {
	launch_node "$1" --bootstrap
	all_serve "$1"
	for joiner in $(($1 + 1)) $(($1 + 2)); do
		launch_node "$joiner" --join "$(address_of "$1")"
		all_serve "$joiner"
	done
	all_connected "$1" $(($1 + 1)) $(($1 + 2)) || fail "no cluster forms"
	began=$(now_ms)
	"$bench" fill "$WORK/filler" "$(address_of 7)" "$(address_of "$1")" \
		"$2" >"$OUTPUT" 2>&1 || fail "cannot fill the tree"
	rm -r "$WORK/filler"
	echo "$2 files created in $((($(now_ms) - began) / 1000)) s"
}

# follower_mount I J: prints the mount point of whichever node does not lead.
follower_mount() {
	if node_is "$1" leader; then echo "$WORK/m$2"; else echo "$WORK/m$1"; fi
}

# Prints each node's peak memory since the last call.
print_memory() {
	printf 'peak MiB, small tree:'
	for node in $nodes; do
		[ "$node" != 4 ] || printf '; large tree:'
		printf ' %s' "$(memory VmHWM "$node")"
		reset_peak "$node"
	done
	echo
}

# compare TITLE
compare() {
	printf '\n# %s\n' "$1"
	"$bench" compare "$rounds" "$(follower_mount 2 3)" "$small" \
		"$(follower_mount 5 6)" "$large" 2>"$OUTPUT" || fail "bench_scale"
	print_memory
}

print_machine
create_tree 1 "$small"
create_tree 4 "$large"
print_memory
compare "After filling"

printf '\n# find\n'
began=$(now_ms)
found=$(find "$(follower_mount 5 6)" -name 'file-*' | wc -l)
[ "$found" = "$large" ] || fail "find lists $found files"
echo "$found files found in $((($(now_ms) - began) / 1000)) s"
print_memory

stop_cluster >"$OUTPUT" || fail "the clusters do not stop"
for node in $nodes; do
	launch_node "$node"
done
# shellcheck disable=SC2086 # A list of words.
all_serve $nodes
compare "After a restart"
stop_cluster >"$OUTPUT" || fail "the clusters do not stop"
