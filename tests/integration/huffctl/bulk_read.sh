#!/bin/sh
#
# Compares root's fast reads with the slow ones: get -r through .ctl/tree with
# the walk, and log and undo that skip events with those that read them all.
#
# Arguments: a seed, the number of rounds, and "slow" to wait for an expiry too.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse
[ "$(id -u)" = 0 ] || skip_all "needs root"
SEED=${1:-1}
ROUNDS=${2:-4}
CALL_LIMIT=$((4 * CALL_LIMIT + 10 * ROUNDS)) # One call runs all rounds of a scenario.
LIB=$(dirname "$0")/../lib
M1=$WORK/m1
SLOW=$WORK/slow
chmod 755 "$WORK"

scenario() {
	limit python3 "$(dirname "$0")/bulk_read.py" "$1" "$HUFFCTL" "$M1" "$SLOW" "$SEED" "$ROUNDS"
}

beside_writers() {
	name=$1
	shift
	limit env READER_UID=0 python3 "$LIB/get_tree.py" "$name" "$HUFFCTL" "$M1" "$M1" "$@"
}

# get_after ERROR: lists the keys in wide, although the second read of the tree fails.
get_after() {
	limit strace -f -o "$WORK/trace" -P "$M1/.ctl/tree" -e trace=read \
		-e inject=read:error="$1":when=2 "$HUFFCTL" get -q -r "$M1/wide" >"$WORK/keys"
	echo "$? $(wc -l <"$WORK/keys") $(grep -c INJECTED "$WORK/trace")"
}

must "a node starts" start_cluster 1 --keep-mount
mkdir "$SLOW"
must "it gets a read-only mount" mount --bind --make-private -o ro "$M1" "$SLOW"
track_mount "$SLOW"
must "that has no usable .ctl/tree" mount --bind -o nodev /dev/null "$SLOW/.ctl/tree"

check "random trees are read as the walk reads them, now and in the past" scenario trees
check "get -r has the limits of the walk" scenario limits
check "bad requests are refused" scenario refusals
check "an ordinary user cannot read .ctl/tree" \
	fails_with "Permission denied" as_nobody cat "$M1/.ctl/tree"
check "stopped readers keep their tree, and block nobody" scenario stopped
[ "${3:-}" != slow ] || check "a request expires after a minute" scenario expiry
check "a reload ends a request with ESTALE" scenario reload
check_if_inspectable "get -r starts again after ESTALE" is "0 1000 1" get_after ESTALE
check_if_inspectable "get -r prints no key after EIO" eval 'is "75 0 1" eval "get_after EIO 2>/dev/null"'
check "each result is the tree of its revision, during changes" beside_writers race $((3 * ROUNDS))
check "log and undo skip only events that do not concern them" scenario histories
must "the history is turned off" limit "$HUFFCTL" config set history-retention 0 --yes --mount "$M1"
check "without a history, busy keys are read at one moment" beside_writers live 200 2

must "the read-only mount is removed" umount "$SLOW/.ctl/tree" "$SLOW"
check "the node stops" stop_cluster

finish
