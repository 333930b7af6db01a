#!/bin/sh
#
# Tests that an aborted FUSE connection is a failure, unlike an unmount.

# shellcheck disable=SC2016 # The inner shells expand their scripts.
. "$(dirname "$0")/../lib/lib.sh"
need_fuse
. "$(dirname "$0")/../lib/cluster_lib.sh"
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

must "a cluster starts" start_cluster 1
for options in keep-mount=false keep-mount,cache=5,inotify; do
	must "a node starts with $options" start -o "$options"
	hold_lock "$MNT" "$WORK/$options"
	check "umount -f fails" fails_with busy limit umount -f -c "$MNT"
	check "the node exits with 1" ends_with 1
	check "the directory stays covered" is_dead "$MNT"
	check "no other job gets the lock yet" not limit flock -n "$WORK/m1/lock" true
	: >"$WORK/$options"
	check "the job ends" job_ends holder 0
done
check "the log has the reason" logged 2 "failed .* was aborted,"

# detach FLAGS: the mount leaves its path, but lives on for the job.
detach() {
	must "a node starts for umount $1" start --keep-mount
	dir=$MNT
	[ "$1" = -fl ] || { dir=$WORK/bound && limit mount --bind "$MNT" "$dir"; }
	rm -f "$WORK/done"
	hold_lock "$dir" "$WORK/done"
	check "the mount is detached" limit umount "$1" -c "$MNT"
	check "the node exits with 1" ends_with 1
	check "no other job gets the lock yet" not limit flock -n "$WORK/m1/lock" true
	: >"$WORK/done"
	check "the job ends" job_ends holder 0
}

mkdir "$WORK/bound"
track_mount "$WORK/bound"
detach -f
detach -fl

check "the node starts again" start --keep-mount
check "that frees the lock" limit flock "$WORK/m1/lock" true
check "it is unmounted right after a close" poll in_shell sh \
	'flock "$1/lock" true && umount -c "$1"' "$MNT"
check "that is no failure" ends_with 0

prefix_of() {
	echo "python3 $(dirname "$0")/../lib/dead_mount.py confined"
}
check "fusectl is hidden" mount -t tmpfs tmpfs /sys/fs/fuse
detach -fl
must "a node starts without fusectl" start --keep-mount
check "it is unmounted" poll limit umount -c "$MNT"
check "that is no failure either" ends_with 0
umount /sys/fs/fuse
check "the cluster stops" stop_cluster

finish
