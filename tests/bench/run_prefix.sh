#!/bin/sh
#
# Measures huffctl get -r beside etcdctl get --prefix, each at a follower of
# three members, and then huffctl alone for many keys. Without etcd, it measures
# only huffctl. Values have 100 bytes, and the times include each program's start.
#
# Usage: tests/bench/run_prefix.sh [BUILD [ROUNDS [KEYS]]]
#   ROUNDS  the figures for 2,000 keys are their medians (default: 15)
#   KEYS    of the large directory (default: 100000)
#
# The data is below $TMPDIR.

top=$(cd "$(dirname "$0")/../.." && pwd)
build=$(cd "${1:-$top/build}" && pwd) || exit 2
rounds=${2:-15}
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
	done
	FOLLOWER=$url:$port
	poll etcdctl --endpoints "$FOLLOWER" endpoint health || return 1
	if etcdctl --endpoints "$FOLLOWER" endpoint status | grep -q ', true, false, '; then
		FOLLOWER=$url:$((port + 1))
	fi
	for first in $(seq 0 100 1900); do
		seq "$first" $((first + 99)) |
			awk 'BEGIN { print "" } { printf "put small/%d %0100d\n", $1, $1 } END { print "\n" }' |
			etcdctl --endpoints "$FOLLOWER" txn >/dev/null || return 1
	done
}

# measure NAME LINES COMMAND...: appends the command's milliseconds to NAME.ms.
measure() {
	name=$1 lines=$2
	shift 2
	begin=$(now_ms)
	"$@" >"$WORK/keys" 2>"$OUTPUT" || fail "$1 fails"
	echo $(($(now_ms) - begin)) >>"$WORK/$name.ms"
	[ "$(wc -l <"$WORK/keys")" = "$lines" ] || fail "$1 has missed keys"
}

median() {
	sort -n "$WORK/$1.ms" | sed -n "$(((rounds + 1) / 2))p"
}

export ETCDCTL_API=3
FOLLOWER=
{ start_three 1 && fill small 2000; } >"$OUTPUT" 2>&1 || fail "the keys cannot be stored"
! command -v etcd >/dev/null || start_etcd >"$OUTPUT" 2>&1 || fail "etcd does not start"
print_machine
for _ in $(seq "$rounds"); do
	measure small 2000 "$build/fs/huffctl" get -r "$WORK/m2/small"
	[ -z "$FOLLOWER" ] || measure etcd 4000 etcdctl --endpoints "$FOLLOWER" get --prefix small/
done
echo "2000 keys: $(median small) ms"
[ -z "$FOLLOWER" ] || awk -v a="$(median small)" -v b="$(median etcd)" \
	-v version="$(etcd --version | sed -n '1s/.* //p')" \
	'BEGIN { printf "etcd %s: %d ms; huffctl takes %.1f times as long\n", version, b, a / b }'

fill large "$keys" >"$OUTPUT" 2>&1 || fail "the keys cannot be stored"
measure large "$keys" python3 -c 'import resource, subprocess, sys
subprocess.run(sys.argv[2:], check=True)
print(resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss // 1024, file=open(sys.argv[1], "w"))' \
	"$WORK/memory" "$build/fs/huffctl" get -r "$WORK/m2/large"
awk -v n="$keys" -v a="$(median small)" -v b="$(cat "$WORK/large.ms")" -v mib="$(cat "$WORK/memory")" 'BEGIN {
	printf "%d keys: %d ms and %d MiB; each key takes %.1f times as long\n", n, b, mib, b / n / (a / 2000)
}'
stop_cluster >"$OUTPUT" 2>&1 || fail "the nodes have not stopped"
