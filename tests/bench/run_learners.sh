#!/bin/sh
#
# Measures what learners cost: small writes at the leader of three voters, first
# alone and then with six learners, and writes and reads at a learner. All nine
# nodes share this machine's processors and disk.
#
# Usage: tests/bench/run_learners.sh [-b BUILD] [-d DIRECTORY] [-t SECONDS]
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
. "$top/tests/integration/lib/cluster_lib.sh"
NODE_OPTIONS= # Measure the default configuration.

# measure I OPERATIONS TITLE
measure() {
	printf '\n# %s\n' "$3"
	print_rates "$WORK/m$1" "$2" 1,8
}

print_machine
start_cluster 3 >"$OUTPUT" 2>&1 || fail "the cluster does not start"
measure "$(leader_number 1 2 3)" overwrite "3 voters, at the leader"
for learner in 4 5 6 7 8 9; do
	launch_node "$learner" --learner --join "$(address_of 1)"
	node_serves "$learner" >"$OUTPUT" 2>&1 || fail "a learner does not join"
done
measure "$(leader_number 1 2 3)" overwrite "With 6 learners, at the leader"
measure 9 overwrite,read "With 6 learners, at a learner"
stop_cluster >"$OUTPUT" || fail "the cluster does not stop"
