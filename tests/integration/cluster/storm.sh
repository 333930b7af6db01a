#!/bin/sh
#
# Runs many processes on all mounts at once. Their reads must match a model, and
# the resulting tree and databases must be consistent and equal on all nodes.
#
# Usage: storm.sh [SECONDS [SEED [NODES]]]
#
# The variable STORM_SECONDS also sets SECONDS.

STORM_SECONDS=${1:-${STORM_SECONDS:-12}}
TEST_TIMEOUT=${TEST_TIMEOUT:-$((STORM_SECONDS * 2 + 200))}
. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse
SEED=${2:-1}
NODES=${3:-3}
CALL_LIMIT=$((STORM_SECONDS + 80))

# storms KIND DIR: runs that workload of the storm tool in DIR on all mounts.
storms() {
	mkdir "$WORK/m1/$2" &&
		limit "$TOOLS/storm" "$1" -j 9 -t "$STORM_SECONDS" -S "$SEED" \
			"$WORK"/m[0-9]/"$2"
}

# tree_of I: checks node I's tree and writes its listing to $WORK/tree.I.
tree_of() {
	limit "$TOOLS/storm" tree "$WORK/m$1" >"$WORK/tree.$1" &&
		[ -s "$WORK/tree.$1" ]
}

# same tree|dump [OPTION]: compares these files of all nodes with node 1's.
same() {
	diff ${2:+"$2"} --from-file "$WORK/$1.1" "$WORK/$1".*
}

# has_inodes I N: succeeds if node I has N inodes in use.
has_inodes() {
	[ "$(df --output=iused "$WORK/m$1" | tail -n 1)" -eq "$2" ]
}
no_orphan_is_left() {
	# A removed FIFO or socket stays while a kernel caches its name, because
	# only the kernel knows whether it is open. A remount drops that cache.
	for number in $(seq "$NODES"); do
		mount_fuse -o remount "$WORK/m$number" || return 1
	done
	inodes=$(tail -n 1 "$WORK/tree.1" | cut -d ' ' -f 1)
	for number in $(seq "$NODES"); do
		poll has_inodes "$number" "$inodes" || {
			df -i "$WORK/m$number"
			return 1
		}
	done
}

database_is_consistent() {
	timeout -k 1 60 "$HUFFCTL" check --data-dir "$WORK/d$1"
}

# Omit the session and meta records, which depend on which node stopped first.
dump_of() {
	timeout -k 1 60 "$HUFFCTL" dump --data-dir "$WORK/d$1" |
		grep -vE '^(meta|session) ' >"$WORK/dump.$1"
}

must "the nodes start" start_cluster "$NODES"
check "reads match the model" storms model model
sed 's/^/# /' "$OUTPUT"
check "all nodes create, move and remove names" storms names names
sed 's/^/# /' "$OUTPUT"
for i in $(seq "$NODES"); do
	check "the tree is consistent on node $i" tree_of "$i"
done
[ "$NODES" = 1 ] || check "it is the same on all" same tree
# Only root can remount.
check_as_root "no orphan inode is left" no_orphan_is_left
check "all stop" stop_cluster
for i in $(seq "$NODES"); do
	check "the database of node $i is consistent" \
		database_is_consistent "$i"
	check "its records are dumped" dump_of "$i"
done
[ "$NODES" = 1 ] || check "the records are the same on all nodes" \
	same dump --brief

finish
