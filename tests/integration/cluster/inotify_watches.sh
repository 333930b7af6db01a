#!/bin/sh
#
# Tests that -o inotify notices every kind of watch, and repeats no other change.
#
# Usage: inotify_watches.sh [OPTION...]        further options for the watched node
#        inotify_watches.sh released RELEASE    reloads from and to that release

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/release_lib.sh"
. "$(dirname "$0")/../lib/keeper_lib.sh"
. "$(dirname "$0")/../lib/inotify_lib.sh"

[ "$(id -u)" = 0 ] || skip_all "fanotify and namespaces need root"
ADD_WATCH=$(dirname "$0")/add_watch.py
export TIME_FACTOR
if [ "${1:-}" = released ]; then
	select_release "$2"
	must "the release is built" build_release
	shift 2
	install_program "$OLD" # The cluster must be at the release's version.
fi
NODE_OPTIONS="$NODE_OPTIONS --request-timeout $((30 * TIME_FACTOR))s"
must "node 1 starts" start_cluster 1
install_program "$BUILT"
DEFAULT_OPTIONS="$NODE_OPTIONS --keep-mount $*"
NODE_OPTIONS="$DEFAULT_OPTIONS --inotify"
launch_node 2 --learner --join "$(address_of 1)"
must "node 2 joins" node_serves 2

# A new mount has no watches.
remount() {
	stop_node_of 2 && clear_logs "$NODE_LOG" && launch_node 2 && node_serves 2
}

# Each check has new files, which node 2 creates, so that they raise no event.
new_files() {
	on_node 2 "[ ! -e d ] || mv d old$COUNT; mkdir d && echo 0 >d/f"
}

# add_watch METHOD PATH [ARGUMENT]: see add_watch.py. $WRAPPER runs it.
add_watch() {
	: >"$WORK/ready"
	# shellcheck disable=SC2086 # A list of words.
	in_background ${WRAPPER:-} python3 "$ADD_WATCH" "$@" >"$WORK/ready"
	poll grep -q ready "$WORK/ready"
}

# reports SCRIPT: the watch gets an event for a script on node 1.
reports() {
	not has_ended "$BACKGROUND" && on_node 1 "$1" && wait "$BACKGROUND" &&
		untrack_pid "$BACKGROUND"
}

# sees SCRIPT METHOD PATH [ARGUMENT]
sees() {
	change=$1
	shift
	new_files && add_watch "$@" && reports "$change"
}

# survives COMMAND METHOD PATH [ARGUMENT]
survives() {
	action=$1
	shift
	new_files && add_watch "$@" && eval "$action" && poll node_reads 2 && reports "$WRITE"
}

reload_to() {
	install_program "$1" && reload --mount "$M2"
}

WRITE='echo 1 >d/f'
RELOAD='reload_to "$BUILT"'

if [ -n "${OLD:-}" ]; then
	check "a watch survives a reload to the release" \
		survives 'reload_to "$OLD"' inotify "$M2/d"
	check "a watch from between two reloads survives" survives "$RELOAD" inotify "$M2/d"
	for method in "inotify $M2/d/f" "dnotify $M2/d" "fanotify $M2 mount"; do
		must "the release is installed" install_program "$OLD"
		must "the release mounts" remount
		# shellcheck disable=SC2086 # A list of words.
		check "${method%% *} survives a reload from the release" survives "$RELOAD" $method
	done
	check "the nodes stop" stop_cluster
	finish
fi

# ---- Watches on one inode -----------------------------------------------

check "a watch on a directory sees a write" sees "$WRITE" inotify "$M2/d"
check "a watch on a file sees a write" sees "$WRITE" inotify "$M2/d/f"
check "a watch by a directory's descriptor sees a write" sees "$WRITE" descriptor "$M2/d"
check "a watch by a file's descriptor sees a write" sees "$WRITE" descriptor "$M2/d/f"
check "a watch from before a file's first write sees the next" \
	sees 'echo 1 >d/new' unwritten "$M2/d/new"
# The call that adds a watch may mark the directories of its path too. Events have a
# link's first name, so the watch is added through a second one.
must "a link gets two names" on_node 2 'mkdir here there && ln -s missing here/a && ln -P here/a there'
for change in "chown -h 1" "touch -h"; do
	must "the link is watched" add_watch symlink "$M2/there/a"
	check "a watch on a symbolic link sees $change" reports "$change here/a"
done
must "the link is removed" on_node 2 'rm -r here there'
check "dnotify sees a write" sees "$WRITE" dnotify "$M2/d"
check "a watch that is added during a change misses nothing" \
	sees "$WRITE" racing "$M2/d" "$M1/d"

in_container() {
	mkdir "$WORK/volume" && exec unshare --user --map-root-user --mount --pid --fork \
		sh -c 'mount --bind "$1" "$2" && shift 2 && exec "$@"' sh "$M2/d" "$WORK/volume" "$@"
}
WRAPPER=in_container
check "a watch in a container sees a write" sees "$WRITE" inotify "$WORK/volume"
WRAPPER=

for method in inotify dnotify; do
	check "$method survives a reload" survives "$RELOAD" "$method" "$M2/d"
	check "$method survives a crash" survives crash_daemon "$method" "$M2/d"
done

must "files are created" on_node 2 'mkdir a b w && touch a/f a/g && ln a/f b/link'
must "a file and a directory are watched" watch_paths a/f w
check "a watched file reports a change through another link" raises 'chmod 600 b/link' "ATTRIB a/f"
check "a watched file reports the loss of another link" raises 'rm b/link' "ATTRIB a/f"
must "both are moved" eval 'on_node 1 "mv a/f w b" && take_events'
check "a watch follows a renamed file" raises 'chmod 644 b/f' "ATTRIB a/f"
check "a renamed directory reports a file from an unwatched one" raises 'mv a/g b/w' \
	"MOVED_TO w/g;CREATE w/g;MODIFY w/g;CLOSE_WRITE w/g"
check "a watched file reports that an unknown one replaces it" \
	raises 'echo 1 >a/new; mv a/new b/f' "ATTRIB a/f;DELETE_SELF a/f"

# ---- No watch -----------------------------------------------------------

# execve checks permissions too, shortly before it locks the files in /proc.
check "a program runs from the mount" on_node 2 'cp /bin/true true && ./true'

helper_switches() {
	awk '/ctxt_switches/ { n += $2 } END { print n }' \
		"/proc/$(pgrep -x -P "$(daemon_pid)" huffle-inotify)/status"
}

# The helper would wait for more than ten requests for each file.
is_not_repeated() {
	limit ls -l "$M2/$1" && take_events && before=$(helper_switches) &&
		on_node 1 "for i in \$(seq 50); do echo 1 >$1/file\$i; done" && take_events &&
		[ $(($(helper_switches) - before)) -lt 200 ]
}

case $* in
*cache=*) ;; # All inodes count as watched.
*)
	check "every caller so far was identified" logged 0 inotify-everywhere
	check "creations in a listed directory are not repeated" is_not_repeated b
	check "overwrites in a listed directory are not repeated" is_not_repeated b
	;;
esac
end_watcher
check "a watch on the root sees a creation" sees 'mkdir new' inotify "$M2"

# ---- Calls after which all inodes count as watched ----------------------

# alone COMMAND...: runs a check on a new mount.
alone() {
	remount && "$@"
}

check "fanotify on a directory sees a write" alone sees "$WRITE" fanotify "$M2/d" inode
check "fanotify on the mount survives a reload" alone survives "$RELOAD" fanotify "$M2" mount
check "fanotify on the file system survives a crash" \
	alone survives crash_daemon fanotify "$M2" filesystem
for path in .status .stale/a ".rev/$(limit cat "$M1/.revision")/a"; do
	check "fanotify on the mount, added through ${path%%/*}, sees a write" \
		alone sees "$WRITE" fanotify "$M2/$path" mount
done
if [ "$(uname -m)" = x86_64 ]; then
	for bits in 32 64; do
		check "a $bits-bit program's watch by int 0x80 sees a write" \
			alone sees "$WRITE" i386 "$M2/d" "$bits"
	done
else
	skip "a watch by int 0x80 sees a write" "this needs amd64"
fi

NODE_OPTIONS=$DEFAULT_OPTIONS
check "without --inotify, fanotify on the mount survives a reload" \
	alone survives "$RELOAD" fanotify "$M2" mount
case "$(uname -m) $*" in
*cache=*) ;; # No call is inspected.
x86_64*)
	for path in d ".rev/$(limit cat "$M1/.revision")/a"; do
		must "a 32-bit program adds a watch" alone sees "$WRITE" i386 "$M2/d" 32
		must "its call was not identified" logged 1 inotify-everywhere
		check "without --inotify, fanotify through ${path%%/*} works after an unidentified call" \
			sees "$WRITE" fanotify "$M2/$path" mount
	done
	;;
*) skip "fanotify works after an unidentified call" "this needs amd64" ;;
esac
NODE_OPTIONS="$DEFAULT_OPTIONS --inotify"

# The daemon may inspect only the programs that have no more capabilities.
prefix_of() {
	echo setpriv --bounding-set -sys_ptrace
}
check "an uninspectable program's fanotify on the mount sees a write" \
	alone sees "$WRITE" fanotify "$M2" mount
check "an uninspectable program's watch sees a write" alone sees "$WRITE" inotify "$M2/d"
case $* in
*cache=*) ;;
*) check "the daemon logs that all inodes count as watched" grep inotify-everywhere "$NODE_LOG" ;;
esac
NODE_OPTIONS=$DEFAULT_OPTIONS
check "without --inotify, an uninspectable program's watch sees a write" \
	alone sees "$WRITE" inotify "$M2/d"
check "without --inotify, an uninspectable program's fanotify on the mount sees a write" \
	alone sees "$WRITE" fanotify "$M2" mount

check "the nodes stop" stop_cluster
finish
