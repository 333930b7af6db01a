#!/bin/sh
#
# Benchmarks writing one large file on a three-node cluster: in a local
# directory, on the leader and on a follower, and then three files back to back.
# Reports MB/s and peak memory. The rates in brackets include the time that the
# databases need to finish their background work.
#
# Usage: tests/bench/run_large.sh [-b BUILD] [-d DIRECTORY] [-m MEBIBYTES]
#                                 [-n TIMES]
#   -b  build directory, already compiled (default: build)
#   -d  directory on the disk to measure, with 25 GB free (default: $TMPDIR or
#       /tmp)
#   -m  size of the incompressible file (default: 1023; the limit is 1 GiB)
#   -n  repetitions of each measurement (default: 3)

top=$(cd "$(dirname "$0")/../.." && pwd)
build=$top/build
mebibytes=1023
times=3
while getopts b:d:m:n: option; do
	case $option in
	b) build=$(cd "$OPTARG" && pwd) || exit 2 ;;
	d) TMPDIR=$OPTARG && export TMPDIR ;;
	m) mebibytes=$OPTARG ;;
	n) times=$OPTARG ;;
	*) exit 2 ;;
	esac
done

. "$top/tests/bench/lib.sh"
. "$top/tests/integration/lib/cluster_lib.sh"

# write_to FILE: copies the large file to FILE and syncs it.
write_to() {
	dd if="$WORK/large" of="$1" bs=1M conv=fsync status=none ||
		fail "$1 cannot be written"
}

# rate FILES END: prints the MB/s of writing FILES files from $begin to END.
rate() {
	echo $(($1 * mebibytes * 1048576 / 1000 / ($2 - begin)))
}

# is_quiet MILLISECONDS: succeeds if no database file has changed for that long.
# Sets $busy to the time of the last change.
is_quiet() {
	before=${files:-}
	files=$(ls -l "$WORK"/d?/db-*/ 2>&1)
	[ "$files" = "$before" ] || busy=$(now_ms)
	[ $(($(now_ms) - busy)) -gt "$1" ]
}
# settle MILLISECONDS: waits until the databases have been idle for that long.
settle() {
	busy=$(now_ms)
	poll is_quiet "$1" || fail "the databases do not become idle"
}

# measure WHERE FILE
measure() {
	for _ in $(seq "$times"); do
		begin=$(now_ms)
		write_to "$2"
		rate 1 "$(now_ms)"
		settle 4000
		echo "($(rate 1 "$busy"))"
		rm "$2" || fail "$1: cannot be removed"
		settle 12000 # The space is reclaimed after 10 s.
	done >"$WORK/rates"
	echo "$1: $(paste -sd ' ' "$WORK/rates") MB/s"
}

WAIT_LIMIT=600
POLL_PERIOD=0.2
print_machine
head -c "$((mebibytes * 1048576))" /dev/urandom >"$WORK/large" ||
	fail "not enough free space"
start_cluster 3 >"$OUTPUT" || fail "the cluster does not start"
leader=$(leader_number 1 2 3)
follower=$((leader % 3 + 1))
echo "$mebibytes MiB"
measure "a local directory" "$WORK/copy"
measure "the leader" "$WORK/m$leader/large"
measure "a follower" "$WORK/m$follower/large"
begin=$(now_ms)
for name in first second large; do
	write_to "$WORK/m$follower/$name"
done
echo "three in a row: $(rate 3 "$(now_ms)") MB/s"
for i in 1 2 3; do
	echo "n$i: at most $(memory VmHWM "$i") MiB"
done
cmp "$WORK/large" "$WORK/m$leader/large" || fail "the file read back differs"
stop_cluster >"$OUTPUT" || fail "the cluster does not stop"
