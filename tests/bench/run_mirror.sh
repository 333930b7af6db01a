#!/bin/sh
#
# Measures how long a change in 200 files of 2 kB takes to reach the last follower of
# huffleraft-mirror, from the start of the import. Three members, their ssh servers
# and all followers run on this machine. It needs root, and the packages of
# .ci/install long.
#
# Usage: tests/bench/run_mirror.sh [-b BUILD] [-d DIRECTORY] [-f FOLLOWERS] [-n ROUNDS]
#   -b  build directory, already compiled (default: build)
#   -d  directory on the disk to measure (default: $TMPDIR or /tmp)
#   -f  number of followers (default: 100)
#   -n  number of changes (default: 5)

top=$(cd "$(dirname "$0")/../.." && pwd)
build=$top/build
followers=100
rounds=5
while getopts b:d:f:n: option; do
	case $option in
	b) build=$(cd "$OPTARG" && pwd) || exit 2 ;;
	d) TMPDIR=$OPTARG && export TMPDIR ;;
	f) followers=$OPTARG ;;
	n) rounds=$OPTARG ;;
	*) exit 2 ;;
	esac
done
HUFFCTL=$build/fs/huffctl

. "$top/tests/bench/lib.sh"
. "$top/tests/integration/lib/cluster_lib.sh"
. "$top/tests/integration/lib/background_lib.sh"
. "$top/tests/integration/lib/mirror_lib.sh"
NODE_OPTIONS= # Measure the default configuration.
POLL_PERIOD=0.2

# Changes all files, and sets $start.
publish() {
	head -c 400000 /dev/urandom | split -b 2000 - "$WORK/source/"
	start=$(now_ms)
	limit huffctl import "$WORK/source" "$WORK/m3/web" >"$OUTPUT" 2>&1 ||
		fail "the import fails"
}

all_have_it() {
	[ -n "$digest" ] || {
		copy=$(realpath "$WORK/f1/current")
		diff -rq "$WORK/source" "$copy" >/dev/null || return 1
		digest=$(echo "${copy##*-}" | cut -d . -f 1)
	}
	[ "$(readlink "$WORK"/f*/current | grep -c "$digest")" = "$followers" ]
}

measure() {
	digest=
	publish
	poll all_have_it || fail "the change does not arrive"
	echo "$followers followers have the change after $(($(now_ms) - start)) ms"
}

print_machine
# shellcheck disable=SC2119 # Measure the default limits.
install_mirror
mkdir "$WORK/source"
{ start_three 1 && start_sshd 3; } >"$OUTPUT" 2>&1 || fail "the members do not start"
publish
for i in $(seq "$followers"); do
	follow "f$i" n1,n2,n3 -- true
	poll test -e "$WORK/f$i/confirmed" || fail "follower $i does not start"
done
for _ in $(seq "$rounds"); do
	sleep 3
	measure
done
echo "When their member has just stopped:"
stop_node_of 1 >"$OUTPUT" || fail "node 1 does not stop"
measure
for i in $(seq "$followers"); do
	{ diff -r "$WORK/source" "$WORK/f$i/current" && unfollow "f$i"; } >"$OUTPUT" 2>&1 ||
		fail "follower $i has failed"
done
poll has_empty_cache || fail "the sessions do not end"
stop_cluster >"$OUTPUT" || fail "the cluster does not stop"
