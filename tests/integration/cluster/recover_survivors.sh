#!/bin/sh
#
# Recovers unusual survivors: a learner, a node that was recovered before, and a
# node that crashed after it installed a snapshot but before it reset its log.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/formation_lib.sh"
. "$(dirname "$0")/../lib/backup_lib.sh"

need_fuse
JOIN=$(list_of 1 2)

recover() {
	ctl recover --yes --data-dir "$WORK/d$1"
}

launch_expecting() {
	launch_node "$1" --bootstrap-expect 2 --join "$JOIN"
}

# leads I: starts node I as the only member.
leads() {
	launch_node "$1" && node_becomes "$1" leader && node_serves "$1"
}

# write_often I VALUE
write_often() {
	for _ in $(seq 30); do
		write_key "$@" || return 1
	done
}

# install_snapshot I: gives node I the database of node 3 as a snapshot with
# which its log is not aligned yet.
install_snapshot() {
	rm -r "$WORK/d$1"/db-* && cp -a "$WORK/d3"/db-* "$WORK/d$1/db-9" &&
		python3 -c 'import ctypes, sys
xxh3 = ctypes.CDLL("libxxhash.so.0").XXH3_64bits
xxh3.argtypes = [ctypes.c_char_p, ctypes.c_size_t]
xxh3.restype = ctypes.c_uint64
text = "db-9\nindex %s\nterm %s\n" % tuple(sys.argv[1:])
print(text + "checksum = %016x" % xxh3(text.encode(), len(text)))' \
			"$INDEX" "$TERM_OF_INDEX" >"$WORK/d$1/current"
}

launch_expecting 1
launch_expecting 2
must "two voters form a cluster" is_one_cluster 1 2
launch_node 3 --learner --join "$JOIN"
check "a learner joins" node_serves 3
check "it writes" write_key 3 first
for i in 1 2 3; do
	check "node $i is killed" kill_node_of "$i"
	unmount "$WORK/m$i"
done

check "the learner is recovered" recover 3
launch_node 3 --learner --join "$JOIN"
check "it leads with its unchanged options" node_becomes 3 leader
check "it has the value" holds "$WORK/m3/key" first
check "it stops" stop_node_of 3

check "a voter is recovered" recover 2
for lost in 1 2; do
	rm -r "$WORK/d$lost"
	launch_expecting 1
	launch_expecting 2
	check "the unchanged options add node $lost again" is_one_cluster 1 2
	check "it has the value" holds "$WORK/m$lost/key" first
	check "the nodes stop" stop_cluster
	check "node $lost is recovered in turn" recover "$lost"
done

# Node 4 keeps a short log, and node 5 a long one that node 3 does not share.
cp -a "$WORK/d3" "$WORK/d4"
cp -a "$WORK/d3" "$WORK/d5"
check "a copy of the learner starts" leads 5
check "it writes many entries" write_often 5 overwritten
check "it stops" stop_node_of 5
check "the learner starts" leads 3
check "it stops" stop_node_of 3
check "it starts in a later term than the copy" leads 3
check "it writes" write_key 3 second
TERM_OF_INDEX=$(status_field 3 term)
check "it stops" stop_node_of 3
INDEX=$(ctl check --data-dir "$WORK/d3" | sed -n 's/.*: entry \([0-9]*\),.*/\1/p')
for i in 4 5; do
	check "node $i has installed a snapshot" install_snapshot "$i"
	check "it is recovered from the snapshot alone" \
		exits_with 0 "entries up to $INDEX." recover "$i"
	check "it starts" leads "$i"
	check "it has the value of the snapshot" holds "$WORK/m$i/key" second
done
check "the nodes stop" stop_cluster

finish
