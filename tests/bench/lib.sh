# shellcheck shell=sh
# shellcheck disable=SC2154 # The sourcing script sets $top and $build.
# Common setup for the benchmark scripts: loads the integration test library for
# the programs in $build. Set $top and $build before sourcing it.

HUFFLERAFT=$build/fs/huffleraft
TOOLS=$build/tests/tools
TEST_TIMEOUT=3600
export HUFFLERAFT TOOLS
# shellcheck source=tests/integration/lib/lib.sh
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

# memory KEY I: prints the memory of node I in MiB. KEY is VmRSS for the current
# use, or VmHWM for the peak since the start or since reset_peak.
memory() {
	awk -v key="$1:" '$1 == key { printf "%d", $2 / 1024 }' \
		"/proc/$(pid_of "$2")/status"
}
reset_peak() {
	echo 5 >"/proc/$(pid_of "$1")/clear_refs"
}
