#!/bin/sh
#
# Tests that a reload starts no write-back while writes fail, without a quorum or on
# a full disk. It would lose the stores to a mapping. A full disk that blocks no
# write must not delay the write-back, and a delayed one must not erase a remote change.
#
# Usage: reload_mapped.sh [OPTION...]     for the node that reloads

# shellcheck disable=SC2016 # The inner shell expands its script.
. "$(dirname "$0")/../lib/lib.sh"
need_fuse
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/keeper_lib.sh"

NODE_OPTIONS="--election-timeout 1s --request-timeout 2s --session-timeout 120s"
# A reader brings the page in, so the node takes no claim, which would rule out the refresh.
MAPPER='import mmap, os, sys, time
pages = mmap.mmap(os.open(sys.argv[1], os.O_RDWR), 0)
mmap.mmap(os.open(sys.argv[1], os.O_RDONLY), 0, prot=mmap.PROT_READ)[0]
pages[:3] = b"new"
print("stored")
while pages[:3] != b"end":
    time.sleep(0.02)
pages.flush()'

# store_unsynced NAME: leaves a job with a dirty mapping of that file on node 2.
store_unsynced() {
	must "there is a file" in_shell sh 'echo old >"$1"' "$WORK/m2/$1"
	in_background "$1" 'python3 -u -c "$1" "$2"' "$MAPPER" "$WORK/m2/$1"
	must "a program on node 2 stores into its mapping" job_says "$1" stored
	must "the store is not written back yet" is old limit cat "$WORK/m1/$1"
}

reload_node_2() {
	check "node 2 reloads" reload "$(pid_of 2)"
	sleep 3 # A write-back would have failed by now.
}

writes_fail() {
	poll fails_with "No space left on device" in_shell bash 'echo v >"$1"' "$WORK/m2/probe"
}

start_node_1() {
	launch_node 1 "$@"
	node_serves 1
}

# check_recovery NAME: ends that job.
check_recovery() {
	check "the store then reaches node 1" poll is new limit cat "$WORK/m1/$1"
	must "node 2 changes the file" poll in_shell sh 'echo end 1<>"$1"' "$WORK/m2/$1"
	check "the mapping shows that change, and msync reports no loss" job_ends "$1" 0
}

: >"$WORK/n2.conf"
must "a node starts" start_cluster 1
must "a second joins, and keeps its mount" join_node 2 --keep-mount --config "$WORK/n2.conf" "$@"
must "both are connected" all_connected 1 2
can_map "$WORK/m1" || skip_all "this kernel has no shared mappings with direct I/O"

store_unsynced alone
must "node 1 stops" stop_node_of 1
select_node 2
must "node 2 has lost its quorum" poll logged 1 quorum-lost
reload_node_2
must "the quorum returns" start_node_1
check_recovery alone

# A huge reserve makes a node treat its disk as full.
store_unsynced other
must "node 1 stops" stop_node_of 1
must "it returns with a full disk" start_node_1 --disk-reserve 1000TiB
must "writes fail" writes_fail
reload_node_2
must "node 1 stops" stop_node_of 1
must "it returns with free space" start_node_1
check_recovery other

# A full disk allows a truncation, but delays the write-back until after the reload.
store_unsynced changed
must "node 1 stops" stop_node_of 1
must "it returns with a full disk" start_node_1 --disk-reserve 1000TiB
must "writes fail" writes_fail
must "node 2 knows that" poll limit grep -q "disk" "$WORK/m2/.health"
must "node 1 cuts the file off" limit truncate -s 2 "$WORK/m1/changed"
must "node 2 has that change" limit cat "$WORK/m2/.revision"
reload_node_2
must "node 1 stops" stop_node_of 1
must "it returns with free space" start_node_1
check "a store that predates a remote change and a reload is refused" job_ends changed 135
check "that change stays" is ol limit cat "$WORK/m1/changed"

store_unsynced own
echo "disk-reserve = 1000TiB" >"$WORK/n2.conf"
reload_node_2
must "writes fail, because node 2's disk is full" writes_fail
check "no write-back has slipped through before that" is old limit cat "$WORK/m1/own"
: >"$WORK/n2.conf"
check "node 2 reloads with free space" reload "$(pid_of 2)"
check_recovery own

must "a third node joins" join_node 3
must "it stops" stop_node_of 3
launch_node 3 --disk-reserve 1000TiB
must "it returns with a full disk" node_serves 3
must "another node leads, so that writes go on" poll leader_number 1 2
store_unsynced minority
check "node 2 reloads" reload "$(pid_of 2)"
check_recovery minority

check "the nodes stop" stop_cluster
finish
