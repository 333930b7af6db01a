#!/bin/sh
#
# Measures the processor time of each command, control file and library call at
# three sizes, and prints the worst growth first. The rows are in wide_rows.py.
#
# Usage: tests/bench/run_wide.sh [-b BUILD] [-r BUILD] [-n SIZE] [-R ROUNDS] [-o ROWS]
#   -b  build directory, already compiled (default: build)
#   -r  also measure this build, which must be in its source tree, and print the gains
#   -n  the smallest size, in steps of 100; the others are 10 and 100 times that (default: 100)
#   -R  the figures are the medians of this many rounds (default: 1)
#   -o  a regular expression that selects rows by their titles
#
# It needs root. Each build gets three members on tmpfs, and the work runs at a follower.

top=$(cd "$(dirname "$0")/../.." && pwd)
# The time of all processes is counted, so there must be no others.
[ -n "${IS_ISOLATED:-}" ] || IS_ISOLATED=true exec "$top/tests/integration/lib/isolated.sh" "$0" "$@"
build=$top/build other='' size=100 rounds=1 rows=
while getopts b:r:n:R:o: option; do
	case $option in
	b) build=$(cd "$OPTARG" && pwd) || exit 2 ;;
	r) other=$(cd "$OPTARG" && pwd) || exit 2 ;;
	n) size=$OPTARG ;;
	R) rounds=$OPTARG ;;
	o) rows=$OPTARG ;;
	*) exit 2 ;;
	esac
done
HUFFCTL=$build/fs/huffctl
. "$top/tests/bench/lib.sh"
. "$top/tests/integration/lib/cluster_lib.sh"
. "$top/tests/integration/lib/mirror_lib.sh"
(umask 077 && head -c 32 /dev/urandom | base64 >"$WORK/token")
NODE_OPTIONS="--inotify --cluster-token-file $WORK/token" # As huffctl init sets them.

# set_up BUILD FIRST: starts the nodes from FIRST on, and puts the tools into $WORK/binFIRST.
set_up() {
	HUFFLERAFT=$1/fs/huffleraft BIN=$WORK/bin$2
	start_three "$2" >"$OUTPUT" 2>&1 || fail "the cluster of $1 does not start"
	mkdir "$BIN"
	ln -s "$1/fs/huffctl" "$1"/cluster/libhuffleraft.so.0 "$BIN"
	# shellcheck disable=SC2119 # Measure the default limits.
	install_mirror && imitate_ssh
}

set_up "$build" 1
if [ -n "$other" ]; then
	MIRROR_SOURCE=$(find "$other/../fs" -name mirror.sh)
	set_up "$other" 4
fi
print_machine
python3 -B "$top/tests/bench/wide.py" "$WORK" "$size" "$rounds" "$rows" 1 ${other:+4} || exit 1
stop_cluster >"$OUTPUT" 2>&1 || fail "the nodes have not stopped"
