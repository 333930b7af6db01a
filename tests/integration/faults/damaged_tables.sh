#!/bin/sh
#
# Flips a bit in each table of a store with several levels, and runs everything that
# scans the store. Each reader must give its whole result, or fail.
#
# Usage: damaged_tables.sh [PLACE...]
#   PLACE  first (block), middle or index; the default is all

. "$(dirname "$0")/../lib/lib.sh"

need_fuse
[ "$(id -u)" = 0 ] || skip_all "only root can deploy"
[ $# != 0 ] || set -- first middle index
export TMPDIR="$WORK"
ONLINE="listing values past history backup deployment comparison snapshot"
OFFLINE="exported dumped checked"

start() {
	launch --disk-reserve 1MiB "$@"
	poll has_state_or_ended leader && ! has_ended "$NODE_PID"
}

# A node that has met the damage exits by itself.
stop() {
	[ -n "$NODE_PID" ] || return 0
	kill -TERM "$NODE_PID" 2>/dev/null
	poll has_ended "$NODE_PID" || return 1
	collect_node
	! is_mounted "$MNT" || unmount "$MNT"
	[ "$NODE_STATUS" = 0 ] || [ "$NODE_STATUS" = 4 ] || fail_at_finish "exit status $NODE_STATUS"
}

# A restore writes tables of 8 MB. The sizes make the inodes, the names and the blocks
# each span several of them.
restore_tree() {
	mkdir "$WORK/files" && python3 -c 'import os, random, sys
os.chdir(sys.argv[1])
rng = random.Random(1)
for size in [2000] * 7400 + [18 << 20]:
    with open(rng.randbytes(120).hex() if size == 2000 else "large", "wb") as f:
        f.write(rng.randbytes(size))' "$WORK/files" &&
		start --bootstrap && ctl import "$WORK/files" "$MNT/app" &&
		ctl_here snapshot save "$WORK/backup" && stop && rm -r "$DATA" "$WORK/files" &&
		ctl snapshot restore "$WORK/backup" --data-dir "$DATA"
}

# Adds a newer table, with a past and a deleted range of blocks.
change_tree() {
	start && limit cp "$MNT/app/large" "$MNT/app/cut" && stop && start &&
		limit mkdir "$MNT/.rev/point" && limit truncate -s 100K "$MNT/app/cut" &&
		in_shell sh 'cd "$1" && rm 0* && for name in 1*; do echo new >"$name"; done' "$MNT/app" &&
		stop
}

# ---- The readers. Each prints its result, or fails. -------------------

listing() {
	limit ls "$MNT/app"
}

values() {
	ctl get -r "$MNT/app"
}

past() {
	limit ls "$MNT/.rev/point/app"
}

history() {
	ctl log "$MNT/app"
}

sum_of_archive() {
	tar -tf "$WORK/tar" && tar -xOf "$WORK/tar" | cksum
}

backup() {
	rm -f "$WORK/backup" && ctl_here snapshot save "$WORK/backup" >&2 &&
		ctl snapshot export "$WORK/backup" >"$WORK/tar" && sum_of_archive
}

deployment() {
	rm -rf "$WORK/copy" "$WORK/.copy.deploy" &&
		ctl deploy run --once "$MNT/app" "$WORK/copy" >&2 &&
		find "$WORK/copy" -type f -exec cksum {} + | sort
}

comparison() {
	ctl_here check --cluster >"$WORK/said" && grep -oE '\<[0-9a-f]{16}\>' "$WORK/said"
}

is_learner_settled() {
	has_ended "$NODE_PID" || limit grep -qx ok "$WORK/m2/.health" 2>/dev/null
}

# The Raft log begins after the restore, so a new member needs a snapshot.
snapshot() {
	rm -rf "$WORK/d2"
	"$HUFFLERAFT" -f --data-dir "$WORK/d2" --listen "$LEARNER" --disk-reserve 1MiB \
		--learner --join "$ADDRESS" "$WORK/m2" >>"$WORK/learner.log" 2>&1 &
	learner=$!
	track_pid "$learner"
	poll is_learner_settled && ! has_ended "$NODE_PID" && ctl get -r "$WORK/m2/app"
	copied=$?
	kill -TERM "$learner" && wait "$learner"
	untrack_pid "$learner"
	return "$copied"
}

exported() {
	ctl export --data-dir "$DATA" >"$WORK/tar" && sum_of_archive
}

dumped() {
	ctl dump --data-dir "$DATA" >"$WORK/dump" && cksum <"$WORK/dump"
}

checked() {
	ctl check --data-dir "$DATA"
}

# ---- The damage -------------------------------------------------------

# prepare [TABLE PLACE]: renews the data, because a node that runs also compacts it.
prepare() {
	stop && rm -rf "$DATA" && cp -a --sparse=always "$WORK/good" "$DATA" || return 1
	[ $# = 0 ] || python3 -c 'import os, sys
size = os.path.getsize(sys.argv[1])
with open(sys.argv[1], "r+b") as f:
    def varint():
        byte = f.read(1)[0]
        return byte if byte < 128 else byte - 128 + 128 * varint()
    f.seek(size - 52)  # The footer has the offsets and sizes of the metaindex and the index.
    index = [varint() for _ in range(4)][2]
    at = {"first": 10, "middle": index // 2, "index": index + 2}[sys.argv[2]]
    os.pwrite(f.fileno(), bytes([os.pread(f.fileno(), 1, at)[0] ^ 1]), at)' "$DATA/$1" "$2"
}

# run_readers DIR [TABLE PLACE]: leaves in DIR the results of the readers that succeed.
run_readers() {
	results=$1
	shift
	rm -rf "$results" && mkdir "$results" && prepare "$@" || return 1
	for reader in $OFFLINE; do
		"$reader" >"$results/$reader" 2>>"$WORK/errors.log" || rm "$results/$reader"
	done
	start || return 0
	for reader in $ONLINE; do
		"$reader" >"$results/$reader" 2>>"$WORK/errors.log" && continue
		rm "$results/$reader"
		prepare "$@" || return 1
		start || return 0
	done
}

# Some reader must notice the damage, and the others must not be misled by it.
is_whole_or_fails() {
	run_readers "$WORK/found" "$@" || return 1
	diff -rq "$WORK/right" "$WORK/found" >"$WORK/differences"
	grep -q "^Only in" "$WORK/differences" && not grep "differ$" "$WORK/differences"
}

mkdir "$WORK/m2"
track_mount "$WORK/m2"
LEARNER=127.0.0.1:$(free_port 1)
must "a tree is restored" restore_tree
must "the tree is changed" change_tree
mv "$DATA" "$WORK/good"
must "the intact store is read" run_readers "$WORK/right"
for reader in $OFFLINE $ONLINE; do
	must "$reader has a result for the intact store" test -s "$WORK/right/$reader"
done
TABLES=$(cd "$WORK/good" && ls db-*/*.sst)
must "the store has many tables" test "$(echo "$TABLES" | wc -l)" -ge 5

for place; do
	for table in $TABLES; do
		check "$table, $place: each result is whole or an error" is_whole_or_fails "$table" "$place"
	done
done
must "the node stops" stop

finish
