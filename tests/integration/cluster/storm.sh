#!/bin/sh
#
# Many processes on all mounts at once: what they read is what a model says,
# and what they leave fits together, on all nodes alike.
#
# Usage: storm.sh [SECONDS [SEED [NODES]]]    STORM_SECONDS does the same

# shellcheck source=tests/integration/lib/lib.sh
STORM_SECONDS=${1:-${STORM_SECONDS:-12}}
STORY_LIMIT=${STORY_LIMIT:-$((STORM_SECONDS * 2 + 200))}
. "$(dirname "$0")/../lib/lib.sh"
# shellcheck source=tests/integration/lib/cluster_lib.sh
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse
SEED=${2:-1}
NODES=${3:-3}
CALL_LIMIT=$((STORM_SECONDS + 80))

# storms KIND DIR
storms() {
	mkdir "$WORK/m1/$2" &&
		limit "$TOOLS/storm" "$1" -j 9 -t "$STORM_SECONDS" -S "$SEED" \
			"$WORK"/m[0-9]/"$2"
}

# tree_of I: to $WORK/tree.I.
tree_of() {
	limit "$TOOLS/storm" tree "$WORK/m$1" >"$WORK/tree.$1" &&
		[ -s "$WORK/tree.$1" ]
}

# same tree|dump [OPTION]
same() {
	diff ${2:+"$2"} --from-file "$WORK/$1.1" "$WORK/$1".*
}

# A node has no inodes but those of the tree: no file lives on without a name.
has_inodes() {
	[ "$(df --output=iused "$WORK/m$1" | tail -n 1)" -eq "$2" ]
}
all_have_names() {
	# A FIFO or socket that was removed elsewhere lives on as long as a
	# kernel remembers its name, since that alone knows whether it is open.
	for number in $(seq "$NODES"); do
		mount -i -o remount "$WORK/m$number" || return 1
	done
	inodes=$(tail -n 1 "$WORK/tree.1" | cut -d ' ' -f 1)
	for number in $(seq "$NODES"); do
		poll has_inodes "$number" "$inodes" || {
			df -i "$WORK/m$number"
			return 1
		}
	done
}

checks() {
	timeout -k 1 60 "$HUFFCTL" check --data-dir "$WORK/d$1"
}

# What sessions leave behind depends on which node stopped first.
dump_of() {
	timeout -k 1 60 "$HUFFCTL" dump --data-dir "$WORK/d$1" |
		grep -vE '^(meta|session) ' >"$WORK/dump.$1"
}

check "the nodes start" start_cluster "$NODES"
[ "$FAILED" = 0 ] || finish
check "what is read is what was written" storms model model
sed 's/^/# /' "$OUTPUT"
check "names are made, moved and removed by all" storms names names
sed 's/^/# /' "$OUTPUT"
for i in $(seq "$NODES"); do
	check "the tree fits together on node $i" tree_of "$i"
done
[ "$NODES" = 1 ] || check "it is the same on all" same tree
# Only root can make the kernel forget.
[ "$(id -u)" != 0 ] || check "no file without a name is left" all_have_names
check "all stop" stop_cluster
for i in $(seq "$NODES"); do
	check "nothing is wrong in the database of node $i" checks "$i"
	check "it has records" dump_of "$i"
done
[ "$NODES" = 1 ] || check "they are the same" same dump --brief

finish
