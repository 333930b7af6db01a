#!/bin/sh
#
# Measures the time from kill -9 of the leader to the next completed write at a
# follower, with the default timeouts, and prints the median.
#
# Usage: failover_time.sh VOTERS plain|tls [ROUNDS [STOP]]
#   STOP  freeze the leader instead, so that it falls silent like a lost machine

TEST_TIMEOUT=${TEST_TIMEOUT:-300}
. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse
VOTERS=$1
ROUNDS=${3:-15}
SIGNAL=${4:-KILL}
MEDIAN_MS_MAX=300
[ "$SIGNAL" = KILL ] || MEDIAN_MS_MAX=1500
NODES=$(seq "$VOTERS")
NODE_OPTIONS=
if [ "$2" = tls ]; then
	(umask 077 && od -An -N32 -tx1 /dev/urandom | tr -d ' \n' >"$WORK/token")
	NODE_OPTIONS="--cluster-token-file $WORK/token"
fi

# time_failover PID FILE: kills the process while a thread keeps writing, and
# records the milliseconds until a write completes that began after its death.
time_failover() {
	limit python3 -c 'import os, signal, sys, threading, time
pid, path = int(sys.argv[1]), sys.argv[2]
def write(name):
    with open(name, "w") as file:
        file.write("value")
def load():
    while True:
        write(path + ".load")
        loaded.set()
def is_dead():
    try:
        with open(f"/proc/{pid}/stat") as file:
            return file.read().rpartition(") ")[2][0] in "TZX"
    except (FileNotFoundError, ProcessLookupError):
        return True
loaded = threading.Event()
threading.Thread(target=load, daemon=True).start()
loaded.wait()
start = time.monotonic()
os.kill(pid, signal.Signals["SIG" + sys.argv[3]])
while not is_dead():
    time.sleep(0.001)
write(path)
print(round((time.monotonic() - start) * 1000), flush=True)
if sys.argv[3] == "STOP":
    os.kill(pid, signal.SIGKILL)
os._exit(0)' "$1" "$2" "$SIGNAL" >>"$WORK/times"
}

# shellcheck disable=SC2086 # A list of words.
one_round() {
	leader=$(leader_number $NODES) || return 1
	follower=$(((leader + ROUND % (VOTERS - 1)) % VOTERS + 1))
	NODE_PID=$(pid_of "$leader")
	time_failover "$NODE_PID" "$WORK/m$follower/key" && ends_with 137 &&
		launch_node "$leader" && node_serves "$leader" &&
		all_connected $NODES
}

must "$VOTERS nodes start" start_cluster "$VOTERS"
ROUND=0
while [ "$ROUND" -lt "$ROUNDS" ] && [ "$FAILED" = 0 ]; do
	ROUND=$((ROUND + 1))
	check "round $ROUND: a write completes and the node returns" one_round
done
[ "$FAILED" = 0 ] || finish
median=$(sort -n "$WORK/times" | sed -n "$(((ROUNDS + 1) / 2))p")
echo "# median $median ms, of $(sort -n "$WORK/times" | xargs)"
check "the median is below $MEDIAN_MS_MAX ms" \
	test "$median" -lt "$MEDIAN_MS_MAX"
check "all stop" stop_cluster

finish
