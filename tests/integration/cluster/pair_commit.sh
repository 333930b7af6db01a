#!/bin/sh
#
# Checks the pair commit on real nodes. Node 2 is a round trip of 100 ms from the
# leader and from node 3, so it answers its writes before they know of the commit.
#
# Usage: pair_commit.sh [OPTION...]    options for all nodes

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/bad_disks_lib.sh"
. "$(dirname "$0")/../lib/encryption_lib.sh"

need_fuse
need_bad_disk

echo "a secret of this cluster" >"$WORK/token"
chmod 600 "$WORK/token"
NODE_OPTIONS="$NODE_OPTIONS --cluster-token-file $WORK/token $*"

# at_node_2 STATEMENTS: runs Python statements, in which write() and read() use
# open files, so that no lookup comes between them.
at_node_2() {
	limit python3 - "$WORK" "$1" <<'END'
import os, sys, threading, time
os.chdir(sys.argv[1])
files = {node: os.open(f"m{node}/key", os.O_RDWR) for node in (1, 2)}
QUIET_S = 0.5  # Longer than the pause after a read, and than a lease.

def write(number):
    """Returns whether it took one round trip. Node 3 does not store it."""
    # Node 3 must catch up first, or the leader announces nothing.
    os.rename("slow3", "slow3.off")
    time.sleep(QUIET_S)
    os.rename("slow3.off", "slow3")
    os.fstat(files[2])  # In lease mode, this obtains a lease.
    begin = time.monotonic()
    os.pwrite(files[2], b"%04d" % number, 0)
    seconds = time.monotonic() - begin
    print(f"write {number} took {seconds:.3f} s")
    return 0.1 <= seconds < 0.2

def read(node):
    return int(os.pread(files[node], 100, 0))

exec(sys.argv[2])
END
}

echo "$(relay_of 2) 0.05" >"$WORK/distant"
must "the relays start" start_relays 1 2 3
must "three nodes start" start_relayed 3
check "a file is written" in_shell sh 'printf 0000 >"$1"' "$WORK/m1/key"

printf LOG >"$WORK/slow3"
check "a write takes one round trip, and the leader reads it at once" at_node_2 '
early = 0
for number in range(1, 9):
    early += write(number)
    assert read(1) == number, "a stale read"
assert early >= 4'

printf LOG >"$WORK/slow2"
check "reads go on while a write waits for the disks of both followers" at_node_2 '
writer = threading.Thread(target=write, args=[9])
writer.start()
time.sleep(2 * QUIET_S)
assert read(1) == 8 and writer.is_alive()
os.remove("slow2")
writer.join()
assert read(1) == 9'

check "the pair is killed right after a write" at_node_2 "
write(10)
for pid in $(pid_of 1), $(pid_of 2):
    os.kill(pid, 9)"
for i in 1 2; do
	NODE_PID=$(pid_of "$i")
	check "node $i has ended" ends_with 137
	rm "$WORK/n$i.pid"
done
rm "$WORK/slow3"
launch_relayed 1
check "the former leader returns" node_serves 1
check "the write has survived" holds "$WORK/m3/key" 0010
launch_relayed 2
check "the writer returns" node_serves 2
check "the nodes stop" stop_cluster
finish
