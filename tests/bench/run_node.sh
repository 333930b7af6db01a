#!/bin/sh
#
# Benchmarks the mount of a single node with a new data directory.
#
# Usage: tests/bench/run_node.sh [-b BUILD] [-d DIRECTORY] [-t SECONDS]
#                                [-j THREADS,...] [-o OPERATION,...] [-x]
#   -b  build directory, already compiled (default: build)
#   -d  directory on the disk to measure (default: $TMPDIR or /tmp)
#   -t  duration of each measurement (default: 2)
#   -j  thread counts (default: 1,8,64)
#   -o  operations (default: all in operations.c)
#   -x  repeat the operations in a local directory, and also measure extracting
#       5000 files with tar

top=$(cd "$(dirname "$0")/../.." && pwd)
build=$top/build
seconds=2
thread_counts=1,8,64
operations=read,stat,overwrite,write,create,append,replace,mix,lock,big
baseline=false
while getopts b:d:t:j:o:x option; do
	case $option in
	b) build=$(cd "$OPTARG" && pwd) || exit 2 ;;
	d) TMPDIR=$OPTARG && export TMPDIR ;;
	t) seconds=$OPTARG ;;
	j) thread_counts=$OPTARG ;;
	o) operations=$OPTARG ;;
	x) baseline=true ;;
	*) exit 2 ;;
	esac
done

. "$top/tests/bench/lib.sh"
. "$top/tests/bench/tar_lib.sh"

start_node >"$OUTPUT" || fail "the node does not start"
print_machine
print_rates "$MNT" "$operations" "$thread_counts"
if [ "$baseline" = true ]; then
	printf '\n# A local directory, without any sync\n'
	print_rates "$WORK" "$operations" "$thread_counts"
	bench_tar "$MNT" || fail "tar"
fi
stop_node >"$OUTPUT" || fail "the node does not stop"
