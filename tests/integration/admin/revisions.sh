#!/bin/sh
#
# Checks who a change is attributed to, and that revisions and fences continue
# far above their old values after a restore and a recovery. Both keep a TTL and
# remove an ephemeral file.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/backup_lib.sh"

need_fuse
FILE=$WORK/m1/shared/file

# attribute NAME FILE
attribute() {
	limit getfattr --absolute-names --only-values -n "user.huffleraft.$1" "$2"
}

# is_attributed UID SCRIPT: runs the script as that user on node 2, with the
# file as $1, and asks node 1 who changed the file.
is_attributed() {
	limit setpriv --reuid "$1" --regid "$1" --clear-groups \
		sh -c "umask 0; $2" sh "$WORK/m2/shared/file" &&
		is "node=n2 uid=$1" attribute mod_by "$FILE"
}

# next_fence FILE
next_fence() {
	limit flock "$1" true && attribute fence "$1"
}

# is_far_above NEW OLD
is_far_above() {
	[ "$1" -ge $(($2 + (1 << 32))) ] && [ "$1" -lt $((1 << 53)) ]
}

check_continues() {
	launch_node 1 -o allow_other
	check "the node serves" node_serves 1
	check "the file has its revision" is "$revision" attribute rev "$FILE"
	check "the revision is far ahead" \
		is_far_above "$(limit cat "$WORK/m1/.revision")" "$revision"
	check "the next fence is far ahead" is_far_above "$(next_fence "$FILE")" 2
	check "a TTL is kept" is 3600s attribute ttl "$WORK/m1/lease"
	check "an ephemeral file is removed" \
		fails_with "No such file" limit stat "$WORK/m1/alive"
	check "the node stops" stop_node_of 1
	check "the records are consistent" ctl check --data-dir "$WORK/d1"
}

chmod 755 "$WORK"
must "two nodes start" start_cluster 2 -o allow_other
must "a directory is shared" limit mkdir -m 777 "$WORK/m1/shared"
check "an empty new file has its creator" is_attributed 1001 ': >"$1"'
check "an append has its writer" is_attributed 1002 'echo a >>"$1"'
check "a truncation without a write has its writer" is_attributed 1003 ': >"$1"'
check "a replacement" is_attributed 1004 'echo b >"$1"'
check "a touch" is_attributed 1005 'touch "$1"'
check "a rename has its writer" is_attributed 1006 'mv "$1" "$1.new" && mv "$1.new" "$1"'

revision=$(attribute rev "$FILE")
check "the first lock has fence 1" is 1 next_fence "$FILE"
check "one on the other node has 2" is 2 next_fence "$WORK/m2/shared/file"
check "locks keep the revision" holds "$WORK/m1/.revision" "$revision"
check "two files expire" in_shell sh 'cd "$1" && touch lease alive &&
	setfattr -n user.huffleraft.ttl -v 1h lease &&
	setfattr -n user.huffleraft.ephemeral alive' "$WORK/m1"
check "a backup is saved" save_output "$WORK/backup" limit cat "$WORK/m1/.snapshot"
check "the nodes stop" stop_cluster

check "node 1 is recovered" ctl recover --data-dir "$WORK/d1" --yes
check_continues
rm -r "$WORK/d1"
check "the backup is restored" \
	ctl snapshot restore "$WORK/backup" --data-dir "$WORK/d1"
check_continues

finish
