#!/bin/sh
#
# Checks that the daemon keeps serving, and can stop, while its reads of /proc
# block for ever. The test covers /proc/PID of each caller with a directory of
# FIFOs.
#
# Usage: blocked_proc.sh [timed]
#
# With "timed", the test also bounds the delays.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse
[ "$(id -u)" = 0 ] || skip_all "only root can mount over /proc"

TIMED=${1:-}

# blocked N STATEMENTS: N Python programs run the statements at the same time,
# with `key` naming a file of their own that holds "old value". Another program
# reads .health meanwhile.
blocked() {
	limit python3 - "$WORK/fifos" "$WORK/m2" "$1" "$2" "$TIMED" <<'END'
import ctypes, os, sys, threading, time
fifos, mount, count, statements, timed = sys.argv[1:]
libc = ctypes.CDLL(None)
MS_BIND = 4096

def cover(tid):
    assert libc.mount(fifos.encode(), b"/proc/%d" % tid, None, MS_BIND, None) == 0

def in_thread(function):
    results = []
    def run():
        cover(threading.get_native_id())
        results.append(function())
    thread = threading.Thread(target=run)
    thread.start()
    thread.join()
    return results[0]

def write(path, value):
    with open(path, "w") as f:
        f.write(value)

keys = [f"{mount}/k{i}" for i in range(int(count))]
for key in keys:
    write(key, "old value")
go, start = os.pipe()
children = set()
for key in keys:
    pid = os.fork()
    if pid == 0:
        os.close(start)
        os.read(go, 1)
        exec(statements)
        os._exit(0)
    cover(pid)
    children.add(pid)
os.close(start)
slowest = 0
while children:
    begin = time.monotonic()
    with open(mount + "/.health") as f:
        f.read()
    slowest = max(slowest, time.monotonic() - begin)
    pid, status = os.waitpid(-1, os.WNOHANG)
    assert status == 0
    children.discard(pid)
    time.sleep(0.002)
print(f".health took up to {slowest:.3f} s")
assert not timed or slowest < 0.5
END
}

pool_is_bounded() {
	threads=$(cat /proc/"$(pid_of 2)"/task/*/comm | grep -cx fs-proc)
	echo "$threads threads"
	[ "$threads" -ge 1 ] && [ "$threads" -le 32 ]
}

mkdir -p "$WORK/fifos/fdinfo" "$WORK/fifos/fd"
for name in stat status syscall mountinfo uid_map fdinfo/1; do
	mkfifo "$WORK/fifos/$name"
done

must "two nodes start" start_cluster 2
check "close returns without a write" blocked 6 'open(key, "w").close()'
check "the truncation commits" poll is 0 limit stat -c %s "$WORK/m1/k5"
check "the log has one warning" \
	poll is 1 grep -c 'caller-not-inspectable.*timed out' "$WORK/n2.log"
check "pread returns the newest value" blocked 6 '
fd = os.open(key, os.O_RDONLY)
os.pread(fd, 9, 0)
write(key, "old VALUE")
assert os.pread(fd, 5, 4) == b"VALUE"'
check "a second thread writes a value" blocked 6 \
	'in_thread(lambda: write(key, "from a thread"))'
check "the value is stored" holds "$WORK/m1/k5" "from a thread"
check "a new file is listed" blocked 6 '
with open(key + ".new", "w"):
    assert os.path.basename(key) + ".new" in os.listdir(mount)'
check "60 programs write as a shell does" blocked 60 '
fd = os.open(key, os.O_WRONLY | os.O_TRUNC)
os.close(os.dup(fd))
os.write(fd, b"new")'
check "the value is stored" holds "$WORK/m1/k59" new
check "the number of threads is bounded" pool_is_bounded
check "the nodes stop" stop_cluster

finish
