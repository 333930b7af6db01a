#!/bin/sh
#
# Benchmarks a three-node cluster on this machine: the mounts of the leader and
# of a follower, idle cost, and the library. If etcd is installed (Debian's
# etcd-server), a three-member etcd cluster is measured for comparison.
#
# Usage: tests/bench/run.sh [-b BUILD] [-d DIRECTORY] [-t SECONDS] [-i SECONDS]
#                           [-x]
#   -b  build directory, already compiled (default: build)
#   -d  directory on the disk to measure (default: $TMPDIR or /tmp)
#   -t  duration of each measurement (default: 3)
#   -i  duration of the idle measurement (default: 60)
#   -x  measure only the mounts, but with every operation (adding stat, rename,
#       locks, 1 MiB values, listing 1000 files and extracting 5000 with tar),
#       each compared with a local directory

top=$(cd "$(dirname "$0")/../.." && pwd)
build=$top/build
seconds=3
idle=60
all=false
while getopts b:d:t:i:x option; do
	case $option in
	b) build=$(cd "$OPTARG" && pwd) || exit 2 ;;
	d) TMPDIR=$OPTARG && export TMPDIR ;;
	t) seconds=$OPTARG ;;
	i) idle=$OPTARG ;;
	x) all=true ;;
	*) exit 2 ;;
	esac
done

# shellcheck source=tests/bench/lib.sh
. "$top/tests/bench/lib.sh"
# shellcheck source=tests/bench/tar_lib.sh
. "$top/tests/bench/tar_lib.sh"
# shellcheck source=tests/integration/lib/cluster_lib.sh
. "$top/tests/integration/lib/cluster_lib.sh"
NODE_OPTIONS= # Measure the default configuration.

mount_bench() {
	node=$1
	shift
	"$build/tests/bench/bench_mount" -t "$seconds" -p "$(pid_of "$node")" \
		"$@" "$WORK" "$WORK/m$node" || fail "bench_mount"
}

# measure_mount I NAME
measure_mount() {
	printf '\n# The mount at %s\n' "$2"
	if [ "$all" = true ]; then
		mount_bench "$1" -b -j 1,8
		bench_tar "$WORK/m$1" || fail "tar"
	else
		mount_bench "$1" -j 1,8,64 \
			-o overwrite,write,create,append,unlink,read
	fi
}

# ticks I: prints the CPU time of node I, in clock ticks.
ticks() {
	awk '{ print $14 + $15 }' "/proc/$(pid_of "$1")/stat"
}
# written I: prints the bytes that node I has written to disk.
written() {
	sed -n 's/^write_bytes: //p' "/proc/$(pid_of "$1")/io"
}

measure_idle() {
	hertz=$(getconf CLK_TCK)
	for i in 1 2 3; do
		ticks "$i" >"$WORK/ticks$i"
		written "$i" >"$WORK/written$i"
	done
	sleep "$idle"
	for i in 1 2 3; do
		awk -v i="$i" -v ticks=$(($(ticks "$i") - $(cat "$WORK/ticks$i"))) \
			-v hertz="$hertz" -v seconds="$idle" \
			-v bytes=$(($(written "$i") - $(cat "$WORK/written$i"))) \
			'BEGIN { printf "n%s: %.2f %% CPU, %d bytes written in %d s\n",
				i, 100 * ticks / hertz / seconds, bytes, seconds }'
	done
}

start_etcd() {
	port=$(free_port 6)
	members=
	for i in 0 1 2; do
		members=$members,e$i=http://127.0.0.1:$((port + 3 + i))
	done
	for i in 0 1 2; do
		etcd --name "e$i" --data-dir "$WORK/etcd$i" \
			--listen-client-urls "http://127.0.0.1:$((port + i))" \
			--advertise-client-urls "http://127.0.0.1:$((port + i))" \
			--listen-peer-urls "http://127.0.0.1:$((port + 3 + i))" \
			--initial-advertise-peer-urls \
			"http://127.0.0.1:$((port + 3 + i))" \
			--initial-cluster "${members#,}" >"$WORK/etcd$i.log" 2>&1 &
		track_pid "$!"
	done
	poll find_etcd_leader
}

# Sets $leader_port to the client port of the etcd leader.
find_etcd_leader() {
	leader_port=$(python3 -c 'import json, sys, urllib.request
for i in range(3):
    url = "http://127.0.0.1:%d/v3/maintenance/status" % (int(sys.argv[1]) + i)
    try:
        with urllib.request.urlopen(url, b"{}", 2) as answer:
            status = json.load(answer)
    except OSError:
        continue
    if status.get("leader") == status["header"]["member_id"]:
        print(int(sys.argv[1]) + i)' "$port")
	[ -n "$leader_port" ]
}

print_machine
start_cluster 3 >"$OUTPUT" || fail "the cluster does not start"
leader=$(leader_number 1 2 3)
follower=$((leader % 3 + 1))
measure_mount "$leader" "the leader"
measure_mount "$follower" "a follower"
if [ "$all" = true ]; then
	stop_cluster >"$OUTPUT" || fail "the cluster does not stop"
	exit 0
fi
printf '\n# Idle\n'
measure_idle
stop_cluster >"$OUTPUT" || fail "the cluster does not stop"
printf '\n# The library, one process per node\n'
port=$(free_port 3)
mkdir "$WORK/library"
"$build/tests/bench/bench_library" -t "$seconds" "$WORK/library" \
	"$port" "$((port + 1))" "$((port + 2))" || fail "bench_library"
if command -v etcd >/dev/null; then
	printf '\n# etcd, through its JSON gateway, at the leader\n'
	start_etcd >"$OUTPUT" 2>&1 || fail "etcd does not start"
	"$build/tests/bench/bench_etcd" -t "$seconds" "$leader_port"
	"$build/tests/bench/bench_etcd" -t "$seconds" -j 64 "$leader_port"
else
	printf '\n# etcd is not installed: nothing to compare with\n'
fi
