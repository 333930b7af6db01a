# shellcheck shell=sh
# shellcheck disable=SC2154 # The sourcing script sets these variables.
# Common setup for the benchmark scripts: loads the integration test library for
# the programs in $build. Set $top and $build before sourcing it.

HUFFLERAFT=$build/fs/huffleraft
TOOLS=$build/tests/tools
TEST_TIMEOUT=3600
export HUFFLERAFT TOOLS
. "$top/tests/integration/lib/lib.sh"

need_fuse

# fail TEXT: prints TEXT and the last command's output, and exits.
fail() {
	echo "$1" >&2
	cat "$OUTPUT" >&2
	exit 1
}

# Prints the machine and date that the figures come from.
print_machine() {
	echo "$(nproc) processors, $(uname -r), data on $(df --output=fstype \
		"$WORK" | tail -n 1), $(date -u +%F)"
}

# start_three FIRST [OPTION...]: starts a cluster whose leader is node FIRST.
# Needs cluster_lib.sh.
start_three() {
	first=$1
	shift
	launch_node "$first" --bootstrap "$@" && node_becomes "$first" leader ||
		return 1
	for node in $((first + 1)) $((first + 2)); do
		launch_node "$node" --join "$(address_of "$first")" "$@" &&
			node_serves "$node" || return 1
	done
	all_connected "$first" $((first + 1)) $((first + 2))
}

# print_rates DIR OPERATION,... THREADS,...: prints a table with a row for each
# operation and thread count, measured for $seconds. Each thread has its own
# directory, because the kernel serialises changes within a directory.
print_rates() {
	printf '%-10s %7s %9s %9s %9s %9s\n' operation threads ops/s \
		"p50 ms" "p99 ms" "max ms"
	for operation in $(echo "$2" | tr , ' '); do
		for count in $(echo "$3" | tr , ' '); do
			print_rate "$1/bench" "$operation" "$count" ||
				fail "$operation cannot be measured"
		done
	done
}
# print_rate DIR OPERATION THREADS
print_rate() (
	dir=$1 operation=$2 threads=$3
	set --
	for thread in $(seq "$threads"); do
		mkdir -p "$dir/$thread" &&
			printf '%0100d' 0 >"$dir/$thread/key" || exit 1
		set -- "$@" "$dir/$thread/key"
	done
	result=$("$build/tests/bench/bench_mount" "$operation" \
		$((seconds * 1000)) "$@") || exit 1
	echo "$operation $threads $result" | awk '{
		printf "%-10s %7d %9d %9.3f %9.3f %9.3f\n", $1, $2, $4, $5, $6, $7
	}'
	rm -r "$dir"
)

# memory KEY I: prints the memory of node I in MiB. KEY is VmRSS for the current
# use, or VmHWM for the peak since the start or since reset_peak.
memory() {
	awk -v key="$1:" '$1 == key { printf "%d", $2 / 1024 }' \
		"/proc/$(pid_of "$2")/status"
}
reset_peak() {
	echo 5 >"/proc/$(pid_of "$1")/clear_refs"
}
