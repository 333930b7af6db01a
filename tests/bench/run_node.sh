#!/bin/sh
#
# Benchmarks the mount of a single node with a new data directory.
#
# Usage: tests/bench/run_node.sh [-b BUILD] [-d DIRECTORY] [-x] [OPTION...]
#   -b      build directory, already compiled (default: build)
#   -d      directory on the disk to measure (default: $TMPDIR or /tmp)
#   -x      compare each operation with a local directory, and also measure
#           extracting 5000 files with tar
#   OPTION  passed to bench_mount: -t SECONDS, -j THREADS,..., -o OPERATION,...

top=$(cd "$(dirname "$0")/../.." && pwd)
build=$top/build
baseline=
while getopts b:d:xt:j:o: option; do
	case $option in
	x) baseline=-b ;;
	b) build=$(cd "$OPTARG" && pwd) || exit 2 ;;
	d) TMPDIR=$OPTARG && export TMPDIR ;;
	t | j | o) options="${options:-} -$option $OPTARG" ;;
	*) exit 2 ;;
	esac
done

# shellcheck source=tests/bench/lib.sh
. "$top/tests/bench/lib.sh"
# shellcheck source=tests/bench/tar_lib.sh
. "$top/tests/bench/tar_lib.sh"

start_node >"$OUTPUT" || fail "the node does not start"
print_machine
# shellcheck disable=SC2086 # It is a list of options.
"$build/tests/bench/bench_mount" $baseline ${options:-} -p "$NODE_PID" "$WORK" "$MNT"
status=$?
[ -z "$baseline" ] || bench_tar "$MNT" || status=1
stop_node || status=1
exit "$status"
