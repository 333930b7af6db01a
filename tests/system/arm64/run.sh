#!/bin/sh
#
# Runs tests of the arm64 build that prepare.sh makes in DIR.
#
# Usage: run.sh DIR user                 the unit tests and the simulator, under qemu-user
#        run.sh DIR system               the unit tests that need a real kernel
#        run.sh DIR TEST [ARGUMENT...]   an integration test
#
# The last two forms boot Debian's arm64 kernel, and need root.

set -eu

# These start other programs, read system calls from /proc, or need sock_diag(7).
NEED_KERNEL="cluster_api_config cluster_api_host fs_cache_helper fs_daemon_main fs_huffctl_main
	fs_proc_caller store_state_compaction"

here=$(cd "$(dirname "$0")" && pwd)
top=${here%/tests/*}
dir=${1:?a directory}
build=$dir/build
shift
"$here/prepare.sh" "$dir" >&2

under_qemu_user() {
	# shellcheck disable=SC2046,SC2086 # Lists of words.
	meson test -C "$build" --no-rebuild sim_members sim_random_swarm \
		$(meson test -C "$build" --no-rebuild --suite unit --list | sed 's/.*[ :]//' |
			grep -vxF "$(printf '%s\n' $NEED_KERNEL)") >&2 || return
	"$top/tests/lib/count_tests.py" "$build/meson-logs/testlog.json"
}

# The guest needs the sources and the programs at the same paths.
in_guest() {
	export HUFFLERAFT="$build/fs/huffleraft" HUFFCTL="$build/fs/huffctl"
	export TOOLS="$build/tests/tools" ARM64_ROOT="$dir/root"
	exec unshare --mount sh -ec '
		for path in "$1" "$2"; do
			mount --bind --mkdir "$path" "$ARM64_ROOT$path"
		done
		shift 2
		exec "$@"' sh "$top" "$build" "$here/../kernel/run.sh" \
		"$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)" "$@"
}

# shellcheck disable=SC2086 # A list of words.
case $1 in
user) under_qemu_user ;;
system) in_guest "$here/units.sh" $NEED_KERNEL ;;
*) in_guest "$@" ;;
esac
