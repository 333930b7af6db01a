#!/bin/sh
#
# Pauses a node of the library until it needs a snapshot. Its watcher must
# report the gap, and then the later changes.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/embedded_lib.sh"
. "$(dirname "$0")/../lib/watch_lib.sh"

need_fuse

# The node may also report that it was offline during the pause.
next_change() {
	while event=$(call next); do
		case $event in
		offline:* | online:*) ;;
		*) break ;;
		esac
	done
	echo "$event"
}

must "two daemons start" start_cluster 2
umask 022
mkdir "$WORK/d3"
must "the embedded node joins" start_embedded_node 3
check "it watches a key" is ok call watch key
check "it is paused" kill -STOP "$EMBEDDED"
check "the leader notices that" poll not is_connected 1 3
check "the key is created" limit mkdir "$WORK/m1/key"
check "the daemons compact their logs" outrun_the_log
check "the embedded node continues" kill -CONT "$EMBEDDED"
check "its watcher reports a gap" is "gap:none: ok" next_change
check "it has the daemons' revision" is "$(revision_at 1) ok" call revision
check_as_root "the received database is private" has_private_files 3
check "the key is removed" limit rmdir "$WORK/m1/key"
check "the watcher reports that" is "delete:directory:key ok" next_change
check "the embedded node stops" stop_embedded_node
check "the daemons stop" stop_cluster

finish
