# shellcheck shell=sh
# shellcheck disable=SC2154 # Those two are set by whoever sources it.
# Library of the programs that measure: what a story has, of the build in
# $build; to be sourced when $top and $build are known.

HUFFLERAFT=$build/fs/huffleraft
TOOLS=$build/tests/tools
TEST_TIMEOUT=3600
export HUFFLERAFT TOOLS
# shellcheck source=tests/integration/lib/lib.sh
. "$top/tests/integration/lib/lib.sh"

need_fuse

# fail TEXT: with what the last command said.
fail() {
	echo "$1" >&2
	cat "$OUTPUT" >&2
	exit 1
}

# Where the figures that follow come from.
print_machine() {
	echo "$(nproc) processors, $(uname -r), data on $(df --output=fstype \
		"$WORK" | tail -n 1), $(date -u +%F)"
}

# memory KEY I: of node I of a cluster; VmRSS, or VmHWM, the most since it was
# started or since forget_peak, in MiB.
memory() {
	awk -v key="$1:" '$1 == key { printf "%d", $2 / 1024 }' \
		"/proc/$(pid_of "$2")/status"
}
forget_peak() {
	echo 5 >"/proc/$(pid_of "$1")/clear_refs"
}
