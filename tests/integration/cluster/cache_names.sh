#!/bin/sh
#
# Tests that -o cache=SECONDS invalidates exactly the names that another node
# has changed, and that its helper process may be killed.
#
# Most checks rename a file. A removed file would prove little, because its
# attributes are invalidated too, and the kernel then repeats the lookup.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/cache_lib.sh"

[ "$(id -u)" = 0 ] || skip_all "mounting a tmpfs needs root"
# inotify's helper would invalidate many of these names too, and hide a fault.
must "two nodes start with -o cache" start_cluster 2 -o "cache=$CACHE_SECONDS,inotify=false"

# cache_new_file NAME: creates the file on node 1, and has node 2 cache it.
cache_new_file() {
	limit touch "$M1/$1" && load_into_cache "$M2/$1"
}

# sees_rename NAME: succeeds if node 2 loses a cached name that node 1 renames.
sees_rename() {
	cache_new_file "$1" && limit mv "$M1/$1" "$M1/$1.moved" &&
		poll gone "$1"
}

# ---- Unrelated names ----------------------------------------------------

must "directories are created" limit mkdir -p "$M1/d/cwd" "$M1/d/sub"
check "a tmpfs is mounted inside node 2" limit mount -t tmpfs tmpfs "$M2/d/sub"
check "a file is created in it" limit touch "$M2/d/sub/inside"
(cd "$M2/d/cwd" && exec sleep 1000) &
RESIDENT=$!
track_pid "$RESIDENT"
resides_in() {
	[ "$(readlink "/proc/$RESIDENT/cwd")" = "$M2/$1" ]
}
check "a program works in a directory" poll resides_in d/cwd
check "a file is cached" cache_new_file d/open
exec 5<"$M2/d/open"

check "another file is cached" cache_new_file d/key
check "node 1 removes it" limit rm "$M1/d/key"
check "it is gone" poll gone d/key
check "a rename in the root is seen" sees_rename key
check "a rename in a directory is seen" sees_rename d/key
check "the tmpfs is still mounted" limit test -e "$M2/d/sub/inside"
check "the working directory keeps its path" resides_in d/cwd
check "the open file keeps its path" is "$M2/d/open" readlink "/proc/$$/fd/5"
exec 5<&-

check "node 2 is remounted read-only" poll mount_fuse -o remount,ro "$M2"
check "a rename is seen there" sees_rename d/read_only
check "it is writable again" poll mount_fuse -o remount,rw "$M2"
check "a rename is seen at a path longer than PATH_MAX" \
	limit python3 "$COHERENT" deep "$M1" "$M2" "$INVALIDATION_LIMIT"

# ---- A renamed directory ------------------------------------------------

check "node 1 renames the directory" limit mv "$M1/d" "$M1/e"
check "the working directory follows" poll resides_in e/cwd
check "the old name is gone" poll gone d
check "the tmpfs has moved" limit test -e "$M2/e/sub/inside"
check "a rename under the new name is seen" sees_rename e/cwd/key
check "the tmpfs is unmounted" limit umount "$M2/e/sub"

# ---- A directory that the helper cannot reach ---------------------------

is_gone_for_resident() {
	is_absent "/proc/$RESIDENT/cwd/hidden"
}
check "a file is cached in the working directory" cache_new_file e/cwd/hidden
check "a tmpfs covers the directory" limit mount -t tmpfs tmpfs "$M2/e/cwd"
check "node 1 renames the file" limit mv "$M1/e/cwd/hidden" "$M1/e/cwd/other"
check "node 2 reports the stale name" poll has_logged " warning cache-stale " 2
check "other names are still invalidated" sees_rename e/key
check "the helper created nothing in the tmpfs" is "" limit ls -A "$M2/e/cwd"
check "the directory is uncovered" poll limit umount "$M2/e/cwd"
check "the stale name is gone" poll is_gone_for_resident

# Nothing reads this descriptor, so every call on its mount blocks.
exec 6<>/dev/fuse
check "another file is cached there" cache_new_file e/cwd/blocked
check "a file system that never answers covers the directory" \
	limit mount -ci -t fuse -o fd=6,rootmode=40000,user_id=0,group_id=0 \
	silent "$M2/e/cwd"
check "node 1 renames the file" limit mv "$M1/e/cwd/blocked" "$M1/e/cwd/other"
check "other names are still invalidated" sees_rename e/key
check "the helper has not waited for it" not has_logged " warning helper-failed " 2
exec 6<&-
check "the directory is uncovered" poll limit umount -c "$M2/e/cwd"

check "a directory is bound onto itself" limit mount --bind "$M2/e" "$M2/e"
check "a rename is seen in it" sees_rename e/bound
check "the bind mount is removed" poll limit umount "$M2/e"
kill "$RESIDENT"
wait "$RESIDENT" 2>/dev/null
untrack_pid "$RESIDENT"

# ---- The helper process -------------------------------------------------

# Prints what the helper has open, apart from directories of a path walk.
helper_files() {
	for fd in "/proc/$(helper_of 2)/fd/"*; do
		readlink "$fd"
	done | grep -v "^$M2" | sed 's/:.*//' | xargs
}
check "the helper has inherited no descriptor" \
	is "socket /dev/null /dev/null" helper_files
kill -KILL "$(helper_of 2)"
check "a rename is seen after the helper was killed" sees_rename again
check "node 2 reports the failure" has_logged " warning helper-failed " 2

HELPER=$(helper_of 2)
check "a new helper runs" [ -n "$HELPER" ]
check "the helper does not keep the mount busy" poll limit umount "$M2"
NODE_PID=$(pid_of 2)
check "node 2 stops" ends_with 0
check "its helper has ended" has_ended "$HELPER"
HELPER=$(helper_of 1)
check "node 1 is killed" kill_node_of 1
check "its helper ends" poll has_ended "$HELPER"
finish
