#!/bin/sh
#
# Counts the steps in the database that commands and listings take in a much used
# store. tests/bench/run_aged.sh measures their times.
#
# Usage: aged_store.sh [OPTION...]    for the node

. "$(dirname "$0")/../lib/lib.sh"

need_fuse
[ "$(id -u)" = 0 ] || skip_all "acting as another user needs root"
[ -z "$SANITIZER" ] || skip_all "a library cannot be preloaded under a sanitizer"

export COUNTSTEPS="$WORK/steps"
NODE_PRELOAD=$TOOLS/countsteps.so
truncate -s 4096 "$COUNTSTEPS"
chmod 755 "$WORK"
cp "$HUFFCTL" "$WORK/huffctl" # The user may be unable to reach the build.

scenario() {
	limit env PATH="$WORK:$PATH" python3 -B "$(dirname "$0")/aged_steps.py" "$MNT" "$1"
}

must "the node starts" start_node --keep-mount -o allow_other "$@"
check "work on the present tree takes no more steps as the store ages" scenario present
must "more jobs pass through the queue" scenario more_jobs
check "a tree that was just frozen lists a changed queue in few steps" scenario frozen
check "an old tree lists an unchanged directory in few steps" scenario unchanged
check "a long listing leaves its worker, and goes on without starting again" scenario yields
check "a long listing survives a signal, and ends when its caller is killed" scenario signals
check "seekdir and a small buffer work in a frozen tree after a reload" scenario reload
check "a listing that outlasts a reload times out, and can go on" scenario outlasts_reload
check "a list of attributes leaves its worker" scenario attributes
check "log does not look each event up" scenario log
check "log shows its progress only on a terminal, and erases it" scenario progress
check "history forget ends a frozen tree, and its tombstones are passed once" scenario forget
check "the tombstones of many removed names are compacted away" scenario compacted

finish
