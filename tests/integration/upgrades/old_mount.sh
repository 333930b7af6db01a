#!/bin/sh
#
# Reloads a mount that an old release has begun, through later releases to this version.
# It keeps that release's keeper, its answer to the kernel's INIT, and its defaults.
#
# Usage: old_mount.sh RELEASE...
#
# The releases are built below $RELEASES. In the first, inotify must be off by default.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/release_lib.sh"
. "$(dirname "$0")/../lib/keeper_lib.sh"
. "$(dirname "$0")/../lib/upgrade_mapper_lib.sh"

need_fuse
NODE_OPTIONS="$NODE_OPTIONS --keep-mount"

install_release() {
	select_release "$1" && build_release && install_program "$OLD"
}

reload_both() {
	reload "$(pid_of 1)" && reload "$(pid_of 2)" &&
		is "$(readlink -f "$PROGRAM")" readlink "/proc/$(daemon_pid)/exe"
}

has_inotify_helper() {
	pgrep -x -P "$(daemon_pid)" huffle-inotify
}

must "the first release is built" install_release "${1:?a release}"
must "two nodes of release $1 start" start_cluster 2
can_map "$WORK/m1" || skip_all "this kernel has no shared mappings with direct I/O"
must "a program maps and locks a file" start_mapper 2
install_program "$BUILT"
check "a reload straight from release $1 is refused" \
	exits_with 2 "needs $OLDEST" reload "$(pid_of 2)"

shift
for each; do
	must "release $each is built" install_release "$each"
	must "both nodes reload to release $each" reload_both
	must "release $each finishes the upgrade" poll finish_upgrade 1
	must "both nodes have saved the version" \
		poll eval 'has_version 1 "$RELEASE_VERSION" && has_version 2 "$RELEASE_VERSION"'
done

install_program "$BUILT"
check "the old mounts reload to this version" reload_both
check "the old mounts reload again" reload_both
check "a lock from the first release still excludes" not limit flock -n "$WORK/m1/mapped" true
check "a mapping from the first release keeps its stores" mapper_finishes 1
must "the program's lock has ended" limit flock "$WORK/m2/mapped" true
must "the node has noticed that" poll lacks '"kind"' limit cat "$WORK/m2/.locks"
must "the daemon crashes" crash_daemon
check "the old keeper replaces a crashed daemon" node_serves 2
check "an old mount keeps inotify off" not has_inotify_helper
must "the node restarts" eval 'stop_node_of 2 && launch_node 2 && node_serves 2'
check "a restart turns inotify on" poll has_inotify_helper
check "the nodes stop" stop_cluster

finish
