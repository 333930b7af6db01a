#!/bin/sh
#
# Runs the daemon in an adverse environment: with a log destination that blocks,
# and with low resource limits.

. "$(dirname "$0")/../lib/lib.sh"

need_fuse

write() {
	in_shell sh 'echo "$2" >"$1"' "$MNT/key" "$1"
}

# ---- A log that blocks -------------------------------------------------

FIFO=$WORK/fifo
mkfifo "$FIFO"

fill_fifo() {
	fails_with "Resource temporarily unavailable|Would block" \
		dd if=/dev/zero of="$FIFO" bs=4096 oflag=nonblock
}

# Starts the daemon with the FIFO as its standard error.
start_on_fifo() {
	saved=$NODE_LOG
	NODE_LOG=$FIFO
	launch --bootstrap
	NODE_LOG=$saved
	wait_for_state leader
}

was_drained() {
	grep -aq -- "$1" "$WORK/drained.log"
}

exec 7<>"$FIFO"
must "standard error is full" fill_fifo
must "the node starts" start_on_fifo
check "it serves" write v1
check "it stops although the log is not read" stop_node

must "the log file is a full FIFO" start_node --log-file "$FIFO"
check "the node serves" write v2
cat <&7 >"$WORK/drained.log" &
reader=$!
track_pid "$reader"
check "a late reader gets the earlier lines" poll was_drained " info mounted "
check "the node stops" stop_node
check "the last line arrives" poll was_drained " info stopped exit-status=0"
kill "$reader"
wait "$reader" 2>/dev/null
untrack_pid "$reader"
exec 7<&-

# ---- Resource limits ---------------------------------------------------

# refuses_limit PRLIMIT-OPTION TEXT: expects the start to fail under that limit.
refuses_limit() {
	NODE_PREFIX="prlimit $1"
	refuses 1 "$2"
}

check "too few descriptors" \
	refuses_limit --nofile=64 "open files (ulimit -n) is 64, but at least 1024"
check "files too small" \
	refuses_limit --fsize=1048576 "file size (ulimit -f) is 1 MiB"
LOWEST="--nofile=16:1024 --fsize=$((64 << 20))"
# Sanitizers need more memory and stack than the daemon.
if [ -z "$SANITIZER" ]; then
	check "too little address space" \
		refuses_limit --as=$((256 << 20)) "address space (ulimit -v)"
	check "too little data" \
		refuses_limit --data=$((64 << 20)) "data size (ulimit -d)"
	check "too little stack" \
		refuses_limit --stack=$((128 << 10)) "stack size (ulimit -s)"
	LOWEST="$LOWEST --as=$((512 << 20)) --data=$((512 << 20))"
fi
NODE_PREFIX="prlimit $LOWEST"
must "the node starts with the lowest limits" start_node
check "it warns of them" poll grep \
	"warning low-resource-limit limit=LimitNOFILE value=1024 " "$NODE_LOG"
check "it serves" write v3

finish
