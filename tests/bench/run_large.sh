#!/bin/sh
#
# One value of so many MiB is written through three nodes, at the leader and at
# a follower: how fast that is beside an ordinary directory, and how much memory
# the nodes take. In brackets: until the databases have done what they put off.
# Then three such values without a pause.
#
# Usage: tests/bench/run_large.sh [-b BUILD] [-d DIRECTORY] [-m MEBIBYTES]
#                                 [-n TIMES]
#   BUILD      has been built (default: build)
#   DIRECTORY  is on the disk to be measured, with 25 GB free (default: $TMPDIR
#              or /tmp)
#   MEBIBYTES  that do not compress (default: 1023; a value is at most 1 GiB)
#   TIMES      that each is measured (default: 3)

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

# shellcheck source=tests/bench/lib.sh
. "$top/tests/bench/lib.sh"
# shellcheck source=tests/integration/lib/cluster_lib.sh
. "$top/tests/integration/lib/cluster_lib.sh"

# write_to FILE: until it is on disk.
write_to() {
	dd if="$WORK/large" of="$1" bs=1M conv=fsync status=none ||
		fail "$1 cannot be written"
}

# rate VALUES END: MB/s since $begin.
rate() {
	echo $(($1 * mebibytes * 1048576 / 1000 / ($2 - begin)))
}

# No database has changed since $busy, and that was a while ago.
is_quiet() {
	before=${files:-}
	files=$(ls -l "$WORK"/d?/db-*/ 2>&1)
	[ "$files" = "$before" ] || busy=$(now_ms)
	[ $(($(now_ms) - busy)) -gt "$1" ]
}
# settle MILLISECONDS
settle() {
	busy=$(now_ms)
	poll is_quiet "$1" || fail "the nodes do not come to rest"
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
		settle 12000 # Its room comes back after 10 s.
	done >"$WORK/rates"
	echo "$1: $(paste -sd ' ' "$WORK/rates") MB/s"
}

WAIT_LIMIT=600
POLL_PERIOD=0.2
print_machine
head -c "$((mebibytes * 1048576))" /dev/urandom >"$WORK/large" ||
	fail "no room"
start_cluster 3 >"$OUTPUT" || fail "the cluster does not start"
leader=$(leader_number 1 2 3)
follower=$((leader % 3 + 1))
echo "$mebibytes MiB"
measure "an ordinary directory" "$WORK/copy"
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
cmp "$WORK/large" "$WORK/m$leader/large" || fail "it is another one"
stop_cluster >"$OUTPUT" || fail "the cluster does not stop"
