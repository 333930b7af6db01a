#!/bin/sh
#
# Tests that an aborted FUSE connection is a failure, unlike an unmount.

# shellcheck disable=SC2016 # The inner shells expand their scripts.
# shellcheck source=tests/integration/lib/lib.sh
. "$(dirname "$0")/../lib/lib.sh"
need_fuse
# shellcheck source=tests/integration/lib/cluster_lib.sh
. "$(dirname "$0")/../lib/cluster_lib.sh"
# shellcheck source=tests/integration/lib/keeper_lib.sh
. "$(dirname "$0")/../lib/keeper_lib.sh"

[ "$(id -u)" = 0 ] || skip_all "umount -f needs root"
NODE_OPTIONS="$RELAXED_OPTIONS --session-timeout 300s"

# start [OPTION...]: starts node 2, which the functions of lib.sh then act on.
start() {
	launch_node 2 --learner --join "$(address_of 1)" "$@" &&
		node_becomes 2 follower && node_serves 2 &&
		NODE_PID=$(pid_of 2) && rm "$WORK/n2.pid"
}

# hold_lock DIRECTORY FILE: holds a lock until FILE exists.
hold_lock() {
	in_background holder 'exec 3>"$1/lock" && flock 3 && echo locked &&
		until [ -e "$2" ]; do sleep 0.02; done' "$@"
	check "a job holds a lock" job_says holder locked
}

check "a cluster starts" start_cluster 1
for options in keep-mount=false keep-mount,cache=5,inotify; do
	check "a node starts with $options" start -o "$options"
	hold_lock "$MNT" "$WORK/$options"
	check "umount -f fails" fails_with busy limit umount -f -c "$MNT"
	check "the node exits with 1" ends_with 1
	check "the directory stays covered" is_dead "$MNT"
	check "no other job gets the lock yet" not limit flock -n "$WORK/m1/lock" true
	: >"$WORK/$options"
	check "the job ends" job_ends holder 0
done
check "the log has the reason" logged 2 "failed .* was aborted,"

# The mount leaves its path, but lives on for the job.
mkdir "$WORK/bound"
track_mount "$WORK/bound"
for flags in -f -fl; do
	check "a node starts for umount $flags" start --keep-mount
	dir=$MNT
	[ "$flags" = -fl ] || { dir=$WORK/bound && limit mount --bind "$MNT" "$dir"; }
	hold_lock "$dir" "$WORK/$flags"
	check "the mount is detached" limit umount "$flags" -c "$MNT"
	check "the node exits with 1" ends_with 1
	check "no other job gets the lock yet" not limit flock -n "$WORK/m1/lock" true
	: >"$WORK/$flags"
	check "the job ends" job_ends holder 0
done

check "the node starts again" start --keep-mount
check "that frees the lock" limit flock "$WORK/m1/lock" true
check "it is unmounted right after a close" poll in_shell sh \
	'flock "$1/lock" true && umount -c "$1"' "$MNT"
check "that is no failure" ends_with 0
check "the cluster stops" stop_cluster

finish
