#!/bin/sh
#
# Counts the read barriers and log entries of common calls at a follower. More
# of them would cost round trips. Fewer barriers would allow a stale read.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/metrics_lib.sh"

need_fuse
is_inspectable || skip_all "$NOT_INSPECTABLE"

# costs BARRIERS ENTRIES STATEMENTS: runs Python statements in the root of the
# follower's mount, and expects these counts for the cheapest run. A run costs
# more if the daemon finds its caller still running, or adds an entry of its own.
costs() {
	limit python3 - "$WORK/m2" "$(http_address_of 2)" "$@" <<'END'
import ctypes, http.client, itertools, os, subprocess, sys
mount, address, barriers, entries, statements = sys.argv[1:]
expected = int(barriers), int(entries)
os.chdir(mount)

def counts():
    """Uses HTTP, because opening .metrics takes a barrier unless the last was slow."""
    server = http.client.HTTPConnection(address)
    server.request("GET", "/metrics")
    lines = server.getresponse().read().decode().splitlines()
    samples = dict(line.rsplit(None, 1) for line in lines)
    return (int(samples["huffleraft_server_read_indexes_total"]),
            int(samples["huffleraft_server_proposals_applied_total"]))

def read(path):
    fd = os.open(path, os.O_RDONLY)
    os.read(fd, 100)
    os.close(fd)

def write(path, flag):
    fd = os.open(path, os.O_WRONLY | os.O_CREAT | flag)
    os.write(fd, b"value")
    os.close(fd)

def call_twice(first, second, flags):
    """Opens two paths with calls that look the same in /proc."""
    buffer = ctypes.create_string_buffer(100)
    libc_open = ctypes.CDLL(None).open
    for buffer.value in first, second:
        fd = libc_open(buffer, flags, 0)
        if fd >= 0:
            os.close(fd)

def get(status, *arguments):
    command = [os.environ["HUFFCTL"], "get", *arguments]
    assert subprocess.run(command, capture_output=True).returncode == status

deep = os.open("a/b", os.O_PATH)
for run in itertools.count():
    name = f"{os.getpid()}.{run}"
    before = counts()
    exec(statements)
    after = counts()
    found = after[0] - before[0], after[1] - before[1]
    print(found, flush=True)
    assert found[0] >= expected[0] and found[1] >= expected[1]
    if found == expected and run >= 10:
        break
END
}

must "two nodes start" start_cluster 2
must "directories are created" limit mkdir -p "$WORK/m1/a/b/c" "$WORK/m1/sub"
for path in key a/b/c/key; do
	check "$path is written" in_shell sh 'echo value >"$1"' "$WORK/m1/$path"
done

check "stat" costs 1 0 'os.stat("key")'
check "stat of a deep path" costs 1 0 'os.stat("a/b/c/key")'
check "stat of a directory" costs 1 0 'os.stat("a/b/c")'
check "stat and then a walk from that directory" costs 2 0 \
	'os.stat("a/b"); os.stat("c/key", dir_fd=deep)'
check "O_PATH and then fstat" costs 2 0 \
	'fd = os.open("key", os.O_PATH); os.fstat(fd); os.close(fd)'
check "open and read" costs 2 0 'read("key")'
check "open and read of a deep path" costs 2 0 'read("a/b/c/key")'
check "overwrite" costs 1 1 'write("key", os.O_TRUNC)'
check "create" costs 2 1 'write(name, os.O_TRUNC)'
check "exclusive create" costs 2 2 'write(name, os.O_EXCL)'
check "exclusive create and fstat" costs 3 1 '
fd = os.open(name, os.O_WRONLY | os.O_CREAT | os.O_EXCL)
os.fstat(fd)
os.close(fd)'
# Each fchdir takes a barrier. The first open fails after it has looked up b.
check "a call that ends at a directory does not cover the next" costs 5 0 '
os.fchdir(deep)
call_twice(b"../b", b"missing", os.O_WRONLY)
os.chdir(mount)'

# The removal takes two: the kernel's check of the file, and ours of the directory.
check "create and conditional delete" costs 7 2 '
write(name, os.O_TRUNC)
fd = os.open(name, os.O_RDONLY)
os.removexattr(fd, "user.huffleraft.if_rev." + os.getxattr(fd, "user.huffleraft.rev").decode())
os.close(fd)'

DEEP=a/b/c/d/e/f/g/h/i/j
must "a deep key is written" ctl put "$WORK/m1/$DEEP/key" value
for path in key a/b/c/key "$DEEP/key"; do
	check "huffctl get $path" costs 4 0 "get(0, '$path')"
done
check "huffctl get with --mount" costs 4 0 "get(0, '$DEEP/key', '--mount', mount)"
check "huffctl get of a missing key" costs 5 0 "get(1, '$DEEP/missing')"
check "huffctl get of a missing key with --mount" \
	costs 5 0 "get(1, '$DEEP/missing', '--mount', mount)"

if mount -t tmpfs tmpfs "$WORK/m2/sub"; then
	track_mount "$WORK/m2/sub"
	check "with a submount, each directory takes a barrier" \
		costs 4 0 'os.stat("a/b/c/key")'
	check "the submount is removed" limit umount "$WORK/m2/sub"
	check "the path takes one barrier again" costs 1 0 'os.stat("a/b/c/key")'
else
	skip "submounts" "only root can mount"
fi

check "the status has the wait for barriers" \
	limit grep -E '"read_wait_us": [1-9]' "$WORK/m2/.status.json"
check "the nodes stop" stop_cluster
finish
