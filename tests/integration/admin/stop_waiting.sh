#!/bin/sh
#
# Stops a node that has lost its quorum while calls of every kind wait for the
# cluster. The daemon must exit with status 0 long before their timeout, and each
# call must fail with an error that tells the truth about its outcome.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/background_lib.sh"

need_fuse

# Opens its files, waits for $WORK/go, and then makes each call on a thread.
# It prints "waiting" once all threads sleep, and then each call's error.
CALLS='import errno, fcntl, os, sys, threading, time
mount, go, address = sys.argv[1:]
def opened(name, flags=os.O_RDWR | os.O_CREAT):
    return os.open(f"{mount}/{name}", flags)
def written(name):
    fd = opened(name)
    os.write(fd, b"old")
    return fd
files = {name: written(name) for name in ("write", "lock", "held")}
fcntl.flock(files["held"], fcntl.LOCK_EX)
queued = opened("held")
watch = opened(".watch", os.O_RDONLY)
txn, leader, promote = (opened(name, os.O_WRONLY)
                        for name in (".txn", ".leader", ".ctl/promote"))
join = opened(".join", os.O_RDONLY)
def start(name, call):
    def run():
        try:
            call()
            result = "ok"
        except OSError as e:
            result = errno.errorcode[e.errno]
        os.write(1, f"{name} {result}\n".encode())
    thread = threading.Thread(target=run)
    thread.start()
    def state():
        with open(f"/proc/self/task/{thread.native_id}/wchan") as f:
            return f.read()
    while thread.is_alive() and "request_wait_answer" not in state():
        time.sleep(0.01)
start("queued-lock", lambda: fcntl.flock(queued, fcntl.LOCK_EX))
start("watch", lambda: os.read(watch, 4096))
revision = int(os.read(opened(".revision", os.O_RDONLY), 32))
def watchers():
    with open(f"{mount}/.metrics") as f:
        return [line for line in f if line.startswith("huffleraft_watchers ")]
before = watchers()
start("wait", lambda: os.getxattr(files["write"], f"user.huffleraft.wait.{revision}"))
while watchers() == before:
    time.sleep(0.01)
print("open", flush=True)
while not os.path.exists(go):
    time.sleep(0.01)
start("write", lambda: os.write(files["write"], b"new"))
start("txn", lambda: os.write(txn, b"""{"put": [{"path": "t", "value": ""}]}"""))
start("lock", lambda: fcntl.flock(files["lock"], fcntl.LOCK_EX))
start("read", lambda: os.stat(f"{mount}/absent"))
start("transfer", lambda: os.write(leader, b"n2"))
start("promote", lambda: os.write(promote, b"n2"))
start("join", lambda: os.mkdir(address, dir_fd=join))
print("waiting", flush=True)'

# outcome CALL PATTERN: expects the call to have ended with a matching error.
outcome() {
	prints calls "^$1 " && cat "$WORK/calls.out" &&
		grep -qxE "$1 ($2)" "$WORK/calls.out"
}

# Node 2 follows, so it sends its changes to the frozen leader.
must "two nodes start" start_cluster 2 --request-timeout 10m \
	--election-timeout 30s --heartbeat-interval 3s --session-timeout 10m
background calls python3 -c "$CALLS" "$WORK/m2" "$WORK/go" "$(address_of 3)"
check "a program opens its files" prints calls "^open"
check "the leader freezes" freeze "$(pid_of 1)"
: >"$WORK/go"
check "the calls wait" prints calls "^waiting"
check "the follower stops with status 0" stop_node_of 2
for call in write txn lock queued-lock read transfer promote join; do
	check "the $call call has timed out" outcome "$call" ETIMEDOUT
done
check "the read of .watch has failed" outcome watch ENOTCONN
check "the wait for a change has failed" outcome wait ENOTCONN
check "the leader is killed" kill_node_of 1

finish
