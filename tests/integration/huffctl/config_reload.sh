#!/bin/sh
#
# Checks that a stored retention overrides a node's own option across a reload.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse

must "a node starts" start_cluster 1
must "a node without a history joins" join_node 2 --keep-mount --history-retention 0 --read-mode lease -o cache=1
must "a retention is stored" ctl_on 1 config set history-retention 30d
must "a key is written" in_shell sh 'echo old >"$1/key"' "$WORK/m1"
PAST=$WORK/m2/.rev/$(limit cat "$WORK/m1/.revision")/key
must "the key is overwritten" in_shell sh 'echo new >"$1/key"' "$WORK/m1"
check "the node without a history of its own reloads" ctl_on 2 reload
check "the reloaded node keeps the past" holds "$PAST" old
must "the retention is lowered" ctl_on 1 config set history-retention 1s --yes
check "the reloaded node prunes by the lower retention" \
	poll fails_with "No data available" limit cat "$PAST"
check "all stop" stop_cluster

finish
