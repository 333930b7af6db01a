#!/bin/sh
#
# Loses two of three nodes, recovers the third as docs/operate/recovery.md says, and
# grows the new cluster back to three.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/docs_lib.sh"
. "$(dirname "$0")/../lib/backup_lib.sh"

need_fuse
D1=$WORK/d1
M1=$WORK/m1
JOIN=$(address_of 1),$(address_of 2),$(address_of 3)

recover() {
	ctl recover --data-dir "$@"
}

# Holds a lock, freezes the followers and writes. The leader appends the write to
# its log, but cannot commit it.
write_uncommitted() {
	mkfifo "$WORK/go"
	limit python3 -c 'import fcntl, os, sys
fd = os.open(sys.argv[1], os.O_WRONLY)
fcntl.flock(fd, fcntl.LOCK_EX)
open(sys.argv[2] + "/ready", "w").close()
open(sys.argv[2] + "/go").read()
os.write(fd, b"late-value")' "$M1/late" "$WORK" 2>/dev/null &
	poll [ -e "$WORK/ready" ] && freeze "$(pid_of 2)" "$(pid_of 3)" &&
		: >"$WORK/go" && poll log_has late-value
}
log_has() {
	grep -qr "$1" "$D1/log"
}

# damaged_copy FILE LOW HIGH: makes $WORK/copy a copy with one corrupt file.
damaged_copy() {
	rm -rf "$WORK/copy" && cp -a "$D1" "$WORK/copy" &&
		flip "$WORK/copy/$1" "$2" "$3" &&
		fingerprint "$WORK/copy" >"$WORK/copy.before"
}

is_far_above() {
	[ "$(status_field 1 applied)" -gt $(($1 + 4294967296)) ]
}

must "three nodes start" start_cluster 3
check "a tree is written" limit "$COMPAT/tree.py" create "$M1/tree"
check "it is listed" save_output "$WORK/tree" tree_of "$M1/tree"
check "a running node is refused" exits_with 6 "in use" recover "$D1" --yes
old_cluster=$(identity_of "$D1" cluster)
old_index=$(status_field 1 applied)
check "a file is created" limit touch "$M1/late"
check "a write reaches only the leader's log" write_uncommitted
for i in 1 2 3; do
	check "node $i is killed" kill_node_of "$i"
done
for i in 1 2 3; do
	unmount "$WORK/m$i"
done
rm -r "$WORK/d2" "$WORK/d3"
echo "rolled-back by a test" >"$D1/quarantine"
fingerprint "$D1" >"$WORK/before"

check "without a terminal, --yes is required" \
	exits_with 2 "use --yes" recover "$D1" </dev/null
check "the answer no cancels" \
	exits_with 1 "must stay down" on_terminal n recover --data-dir "$D1"
check "recover says that it ends undo" grep "No earlier change can be undone" "$WORK/captured"
check "nothing has changed" is_unchanged "$D1" "$WORK/before"
mkdir "$WORK/empty"
check "an empty directory is refused" \
	exits_with 2 "not a data directory" recover "$WORK/empty" --yes
check "it is still empty" rmdir "$WORK/empty"
check "a copy has a corrupt log" damaged_copy log/log-0000000000000001 40 60
check "it is refused with a remedy" \
	exits_with 4 "huffctl export" recover "$WORK/copy" --yes
check "it has not changed" is_unchanged "$WORK/copy" "$WORK/copy.before"
rm -r "$WORK/copy" && cp -a "$D1" "$WORK/copy" && : >"$WORK/copy/vote"
chown -R 65534:65534 "$WORK/copy" && chmod 755 "$WORK"
check "the answer yes recovers, even without a valid vote" \
	exits_with 0 "applying the log: " on_terminal y recover --data-dir "$WORK/copy"
check "root leaves the files to their owner" \
	is "" find "$WORK/copy" ! -uid 65534 -o -perm /077

select_node 1
check "the documented command recovers" run_documented "Loss of the quorum" 2
check "the cluster is a new one" [ "$(identity_of "$D1" cluster)" != "$old_cluster" ]
check "the directory is intact" ctl verify --data-dir "$D1"
launch_node 1 --join "$JOIN"
check "the node leads" node_becomes 1 leader
check "it has the tree" has_tree "$M1/tree" "$WORK/tree"
check "it has the uncommitted write" holds "$M1/late" late-value
check "the lock is free" limit flock -n "$M1/late" true
check "the index is far above the old one" is_far_above "$old_index"

launch_node 2
check "a new node starts" node_becomes 2 unjoined
check "it stops" stop_node_of 2
check "it cannot be recovered" exits_with 2 "has not joined" recover "$WORK/d2" --yes
launch_node 2 --join "$JOIN"
launch_node 3 --join "$JOIN"
check "two nodes join" all_connected 1 2 3
check "they have the tree" has_tree "$WORK/m3/tree" "$WORK/tree"
check "the recovered node stops" stop_node_of 1
check "the others accept writes" in_shell sh 'echo new >"$1"' "$WORK/m2/new"
launch_node 1 --join "$JOIN"
check "the recovered node returns" node_serves 1
check "it catches up" holds "$M1/new" new
check "the nodes stop" stop_cluster
check "the database is consistent" ctl check --data-dir "$D1"

rm -r "$D1" && tar -xf "$COMPAT/0.1.0.tar.xz" -C "$WORK" && mv "$WORK/data" "$D1"
check "a directory of the first release is recovered" recover "$D1" --yes
check "it keeps its cluster version" is 1 identity_of "$D1" format
launch_node 1
check "the node leads" node_becomes 1 leader
check "it has the released tree" has_tree "$M1" "$WORK/listing"
check "the node stops" stop_cluster

finish
