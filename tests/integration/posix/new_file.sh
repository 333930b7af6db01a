#!/bin/sh
#
# Tests the deferred creation of a file, which waits for the first write. Other
# programs on the same machine must find the file meanwhile, and creation must
# also be deferred right after quorum returns.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse

# opened NAME REDIRECTION: a child creates the file and keeps it open, unwritten.
opened() {
	rm -f "$WORK/opened"
	sh -c "exec 3$2\"\$1\"; : >\"\$2\"; exec sleep 3600" \
		sh "$WORK/m1/$1" "$WORK/opened" &
	OPENER=$!
	track_pid "$OPENER"
	poll test -e "$WORK/opened"
}

# while_open NAME REDIRECTION COMMAND...: runs the command during such an open.
while_open() {
	opened "$1" "$2" || return 1
	shift 2
	"$@"
	rv=$?
	kill "$OPENER"
	wait "$OPENER"
	untrack_pid "$OPENER"
	return "$rv"
}

is_listed() {
	limit ls "$WORK/m1" | grep -qx "$1"
}

# The reader starts between the open and the write. The wait is bounded, so an
# attempt that a busy machine has delayed for longer proves nothing.
reader_gets_first_write() {
	limit python3 -c 'import itertools, os, sys, time
for attempt in itertools.count():
    path = sys.argv[1] + str(attempt)
    opened, notify = os.pipe()
    begin = time.monotonic()
    if os.fork() == 0:
        fd = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC)
        os.write(notify, b".")
        time.sleep(0.3)
        os.write(fd, b"v")
        os._exit(time.monotonic() - begin > 0.9)
    os.read(opened, 1)
    with open(path) as f:
        value = f.read()
    if os.wait()[1] == 0:
        sys.exit(value != "v")' "$WORK/m1/value"
}

# Opens the file as soon as node 1 allows it, while node 2 starts. Node 2 must not
# show the name before the write, unless the timer for new files has expired.
created_as_quorum_returns() {
	limit python3 -c 'import os, sys, time
def retry(call):
    while True:
        try:
            return call()
        except OSError:
            time.sleep(0.001)
def opened():
    global begin
    fd = os.open(sys.argv[1] + "/early", os.O_WRONLY | os.O_CREAT | os.O_TRUNC)
    begin = time.monotonic()
    return fd
print("trying", flush=True)
fd = retry(opened)
retry(lambda: os.stat(sys.argv[2] + "/log"))
early = os.path.exists(sys.argv[2] + "/early") and time.monotonic() - begin < 1.5
retry(lambda: os.pwrite(fd, b"v", 0))
sys.exit(early)' "$WORK/m1" "$WORK/m2" >"$WORK/writer" &
	writer=$!
	poll grep -q trying "$WORK/writer" && launch_node 2 && wait "$writer"
}

must "two nodes start" start_cluster 2
check "the parent changes the mode of a log that its child has opened" \
	while_open log '>>' limit chmod 640 "$WORK/m1/log"
check "the other node has the file" is 640 limit stat -c %a "$WORK/m2/log"
check "the parent reads a file that its child has opened with O_TRUNC" \
	while_open out '>' holds "$WORK/m1/out" ""
check "a listing has the file" while_open listed '>>' is_listed listed
check "a reader waits for the first write" reader_gets_first_write

check "both nodes stop" stop_cluster
NODE_OPTIONS="--request-timeout 1s --election-timeout 300ms"
launch_node 1
check "node 1 mounts without quorum" poll limit test -e "$WORK/m1/.status"
check "a new file is not visible before its first write" created_as_quorum_returns
check "it has the value afterwards" poll holds "$WORK/m2/early" v
check "the nodes stop" stop_cluster

finish
