#!/bin/sh
#
# Measures huffctl get -r beside etcdctl get --prefix, each at a follower of
# three members. Without etcd, it measures only huffctl. Values have 100 bytes.
# The figures are the processor time of the program and of all three members.
#
# Usage: tests/bench/run_prefix.sh [BUILD [ROUNDS [KEYS]]]
#   ROUNDS  the figures are their medians (default: 5)
#   KEYS    of the large directory (default: 100000)
#
# The data is below $TMPDIR.

top=$(cd "$(dirname "$0")/../.." && pwd)
build=$(cd "${1:-$top/build}" && pwd) || exit 2
rounds=${2:-5}
keys=${3:-100000}
. "$top/tests/bench/lib.sh"
. "$top/tests/integration/lib/cluster_lib.sh"

# fill NAME KEYS: stores values of 100 bytes, in transactions of 100 keys.
fill() {
	awk -v name="$1" -v n="$2" 'BEGIN {
		for (i = 0; i < n; i++)
			printf "%s{\"path\":\"%s/%d\",\"value\":\"%0100d\"}%s",
				i % 100 ? "," : "{\"put\":[", name, i, i,
				i % 100 == 99 || i == n - 1 ? "]}\n" : ""
	}' | while read -r document; do
		printf %s "$document" >"$WORK/m1/.txn" || return 1
	done
}

# Starts three members, and sets FOLLOWER to the address of one that follows.
start_etcd() {
	port=$(free_port 6)
	url=http://127.0.0.1
	for i in 0 1 2; do
		etcd --name "e$i" --data-dir "$WORK/e$i" --listen-client-urls "$url:$((port + i))" \
			--advertise-client-urls "$url:$((port + i))" \
			--listen-peer-urls "$url:$((port + 3 + i))" \
			--initial-advertise-peer-urls "$url:$((port + 3 + i))" --initial-cluster \
			"e0=$url:$((port + 3)),e1=$url:$((port + 4)),e2=$url:$((port + 5))" \
			>"$WORK/etcd$i.out" 2>&1 &
		track_pid "$!"
		etcd_pids="$etcd_pids $!"
	done
	FOLLOWER=$url:$port
	poll etcdctl --endpoints "$FOLLOWER" endpoint health || return 1
	if etcdctl --endpoints "$FOLLOWER" endpoint status | grep -q ', true, false, '; then
		FOLLOWER=$url:$((port + 1))
	fi
}

# fill_etcd NAME KEYS
fill_etcd() {
	for first in $(seq 0 100 $(($2 - 1))); do
		seq "$first" $((first + 99 < $2 ? first + 99 : $2 - 1)) |
			awk -v name="$1" 'BEGIN { print "" }
				{ printf "put %s/%d %0100d\n", name, $1, $1 } END { print "\n" }' |
			etcdctl --endpoints "$FOLLOWER" txn >/dev/null || return 1
	done
}

# measure NAME LINES PIDS COMMAND...: appends the milliseconds of the command and the
# processes to NAME.ms. Writes the command's peak memory to NAME.mib.
measure() {
	name=$1 lines=$2
	shift 2
	python3 -c 'import resource, subprocess, sys, time
name, pids, *command = sys.argv[1:]
def spent_s():  # As clock_getcpuclockid(3).
    return sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]) + sum(
        time.clock_gettime(~int(pid) << 3 | 2) for pid in pids.split())
begin = spent_s()
subprocess.run(command, check=True)
print(round((spent_s() - begin) * 1000), file=open(name + ".ms", "a"))
print(resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss // 1024, file=open(name + ".mib", "w"))' \
		"$WORK/$name" "$@" >"$WORK/keys" 2>"$OUTPUT" || fail "$2 fails"
	[ "$(wc -l <"$WORK/keys")" = "$lines" ] || fail "$2 has missed keys"
}

median() {
	sort -n "$WORK/$1.ms" | sed -n "$(((rounds + 1) / 2))p"
}

# compare NAME KEYS
compare() {
	{ fill "$1" "$2" && { [ -z "$FOLLOWER" ] || fill_etcd "$1" "$2"; }; } >"$OUTPUT" 2>&1 ||
		fail "the keys cannot be stored"
	for _ in $(seq "$rounds"); do
		measure "$1" "$2" "$(pid_of 1) $(pid_of 2) $(pid_of 3)" \
			"$build/fs/huffctl" get -r "$WORK/m2/$1"
		[ -z "$FOLLOWER" ] || measure "etcd-$1" $((2 * $2)) "$etcd_pids" \
			etcdctl --endpoints "$FOLLOWER" get --prefix "$1/"
	done
	echo "$2 keys: huffctl takes $(median "$1") ms and $(cat "$WORK/$1.mib") MiB"
	[ -z "$FOLLOWER" ] ||
		echo "$2 keys: etcd $(etcd --version | sed -n '1s/.* //p') takes $(median "etcd-$1") ms"
}

export ETCDCTL_API=3
FOLLOWER='' etcd_pids=''
start_three 1 >"$OUTPUT" 2>&1 || fail "the nodes do not start"
! command -v etcd >/dev/null || start_etcd >"$OUTPUT" 2>&1 || fail "etcd does not start"
print_machine
compare small 2000
compare large "$keys"
stop_cluster >"$OUTPUT" 2>&1 || fail "the nodes have not stopped"
