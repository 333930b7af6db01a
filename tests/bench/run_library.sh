#!/bin/sh
#
# Benchmarks the library on a three-node cluster, with one process per node.
#
# Usage: tests/bench/run_library.sh [-b BUILD] [-d DIRECTORY] [-t SECONDS]
#   -b  build directory, already compiled (default: build)
#   -d  directory on the disk to measure (default: $TMPDIR or /tmp)
#   -t  duration of each measurement (default: 3)

top=$(cd "$(dirname "$0")/../.." && pwd)
build=$top/build
seconds=3
while getopts b:d:t: option; do
	case $option in
	b) build=$(cd "$OPTARG" && pwd) || exit 2 ;;
	d) TMPDIR=$OPTARG && export TMPDIR ;;
	t) seconds=$OPTARG ;;
	*) exit 2 ;;
	esac
done

. "$top/tests/bench/lib.sh"

print_machine
port=$(free_port 3)
"$build/tests/bench/bench_library" -t "$seconds" "$WORK" \
	"$port" "$((port + 1))" "$((port + 2))"
