#!/bin/sh
#
# Tests the events that -o inotify raises for another node's changes, with
# inotifywait and entr.
#
# Usage: inotify.sh [OPTIONS]    further mount options, such as cache=600

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/inotify_lib.sh"

[ "$(id -u)" = 0 ] || skip_all "mounting a tmpfs needs root"
must "a read-only mount is refused" exits_with 2 "cannot be combined" \
	"$HUFFLERAFT" --data-dir "$WORK/d1" -o inotify,ro "$WORK"
must "two nodes start" start_cluster 2 -o "inotify,${1:-}"

# written PATH: prints the events of a write.
written() {
	echo "MODIFY $1;CLOSE_WRITE $1"
}

# renamed PATH: prints the events of a regular file's new name.
renamed() {
	echo "MOVED_TO $1;CREATE $1;$(written "$1")"
}

# ---- A watch on a directory ---------------------------------------------

must "a directory is created" limit mkdir "$M1/d"
check "it is watched" watch_paths d
check "create" raises 'echo 1 >d/f' "CREATE d/f;$(written d/f)"
check "the file is readable" holds "$M2/d/f" 1
check "overwrite" raises 'echo 2 >d/f' "$(written d/f)"
check "chmod" raises 'chmod 4755 d/f' "ATTRIB d/f"
check "a write to a set-user-ID file" raises 'echo 3 >>d/f' "$(written d/f)"
check "the set-user-ID file keeps its mode" is 4755 limit stat -c %a "$M2/d/f"
check "rename" raises 'mv d/f "d/g h"' \
	"MOVED_FROM d/f;$(renamed "d/g h")"
check "a name is in use" holds "$M2/d/g h" "$(printf '2\n3')"
check "another file is created" raises 'echo 4 >d/f' "CREATE d/f;$(written d/f)"
check "a rename replaces that name" raises_late 'mv d/f "d/g h"' : \
	"MOVED_FROM d/f;$(renamed "d/g h")"
check "an editor's rename to a backup is no deletion" raises 'mv "d/g h" backup' "MOVED_FROM d/g h"
check "that name is gone" is_absent "$M2/d/g h"
must "the file returns" eval 'on_node 1 "mv backup \"d/g h\"" && take_events'
check "delete" raises 'rm "d/g h"' "DELETE d/g h"
check "symlink" raises 'ln -s /etc d/link' "CREATE d/link"
check "its owner" raises 'chown -h 1 d/link' "ATTRIB d/link"
check "a link is renamed, and read at once" raises_late 'mv d/link d/link2' \
	'limit ls "$M2/d/link2/" >/dev/null' "MOVED_FROM d/link;MOVED_TO d/link2;CREATE d/link2"
check "it is moved out" raises 'mv d/link2 link' "MOVED_FROM d/link2"
check "it is moved in" raises 'mv link d' "MOVED_TO d/link;CREATE d/link"
check "FIFO" raises 'mkfifo d/fifo' "CREATE d/fifo"
check "mkdir" raises 'mkdir d/sub' "CREATE,ISDIR d/sub"
check "rmdir" raises 'rmdir d/sub' "DELETE,ISDIR d/sub"
check "the directory itself" raises 'chmod 700 d' "ATTRIB,ISDIR d/"
check "a local change is made" on_node 2 'mkdir d/local'
check "it raises one event" is "CREATE,ISDIR d/local" take_events
check "a local transaction is made" on_node 2 \
	'echo "{\"put\":[{\"path\":\"d/t\",\"value\":\"1\"}]}" >.txn'
check "it raises events" is "CREATE d/t;$(written d/t)" take_events
check "a file that is already gone" raises_late 'echo >d/tmp; rm d/tmp' : \
	"CREATE d/tmp;DELETE d/tmp"
check "it leaves no name behind" is_absent "$M2/d/tmp"
check "a burst of writes is made" before_replay \
	'for i in $(seq 20); do echo $i >d/t; done'
check "it is merged into one or two" eval \
	'take_events | grep -xE "($(written d/t);?){1,2}"'
check "a directory that is already gone" raises_late \
	'mv d/t d/u; rm d/link d/fifo d/u; rmdir d/local d' : \
	"MOVED_FROM d/t;MOVED_TO d/u;CREATE d/u;DELETE d/link;DELETE d/fifo;DELETE d/u;DELETE,ISDIR d/local;DELETE_SELF d/"

# ---- A watch on a file --------------------------------------------------

must "files are created" on_node 1 'touch a b c && ln c c2'
check "they are watched" watch_paths a b c
check "overwrite" raises 'echo 1 >a' "$(written a)"
check "rename does not delete" raises 'mv a a2' "ATTRIB a;$(written a)"
check "delete" raises 'rm a2' "ATTRIB a;DELETE_SELF a"
check "replace" raises 'echo 2 >new; mv new b' "ATTRIB b;DELETE_SELF b"
check "delete one of two links" raises 'rm c2' "ATTRIB c"

entr_prints() {
	on_node 1 "$1" && poll grep -qx "$2" "$WORK/entr"
}
check "a script is created" on_node 1 'echo "echo one" >s; chmod +x s'
check "node 2 has replayed that" take_events
echo "$M2/s" >"$WORK/list"
in_background sh -c 'exec entr -an sh -c "$1" <"$2" >"$3" 2>&1' sh "$M2/s" \
	"$WORK/list" "$WORK/entr"
check "entr runs it" entr_prints : one
check "again after a write" entr_prints 'echo "echo two" >s' two
check "entr runs again after sed -i" entr_prints 'sed -i s/two/three/ s' three
end_process "$BACKGROUND"

# ---- Names that are in use ----------------------------------------------

resides_in() {
	[ "$(readlink "/proc/$BACKGROUND/cwd")" = "$M2/$1" ]
}

settle_in() {
	limit mount -t tmpfs tmpfs "$M2/$1/mnt" && limit touch "$M2/$1/mnt/in" &&
		in_background sh -c 'cd "$1" && exec sleep 1000' sh "$M2/$1" &&
		poll resides_in "$1"
}

must "another directory is created" limit mkdir "$M1/e"
check "it is watched" watch_paths e
check "a new name that is already in use is not dropped" raises_late \
	'mkdir -p e/x/mnt' 'settle_in e/x' "ATTRIB,ISDIR e/x"
check "the working directory keeps its path" resides_in e/x
check "that directory is renamed" raises 'mv e/x e/y' \
	"CREATE,ISDIR e/y;ATTRIB,ISDIR e/y;DELETE,ISDIR e/x"
check "the working directory follows" resides_in e/y
check "a file is created under the tmpfs" raises 'touch e/y/mnt/covered' ""
check "the tmpfs is mounted and unchanged" is in limit ls -A "$M2/e/y/mnt"
check "it is unmounted" limit umount "$M2/e/y/mnt"
end_process "$BACKGROUND"

# in_one_batch SCRIPT: the stopped helper is given another change first.
in_one_batch() {
	before_replay "chmod 755 e && cat '$M2/.revision' && $1" && take_events
}

# The helper of -o cache looks names up between the two renames.
if [ -z "${1:-}" ]; then
	check "the tmpfs is mounted again" limit mount -t tmpfs tmpfs "$M2/e/y/mnt"
	check "its parent is renamed and renamed back" in_one_batch \
		'mv e/y e/x; mv e/x e/y'
	check "the tmpfs stays" is_mounted "$M2/e/y/mnt"
	check "another directory takes that name" in_one_batch \
		'mkdir n; mv e/y old; mv n e/y'
	check "the tmpfs follows" limit umount "$M2/old/mnt"
	check "a file is mounted over another" limit mount --bind "$WORK/list" "$M2/s"
	check "that is renamed and renamed back" in_one_batch 'mv s t; mv t s'
	check "the mount stays" limit umount "$M2/s"
fi

check "an open file is not dropped" raises_late 'echo 1 >e/f' \
	'exec 5<"$M2/e/f"' "$(written e/f)"
check "it keeps its path" is "$M2/e/f" readlink "/proc/$$/fd/5"
check "its new name is not in use" raises 'mv e/f e/g' \
	"MOVED_FROM e/f;$(renamed e/g)"
check "it is deleted" raises 'rm e/g' "DELETE e/g"
check "it stays readable" is 1 limit cat "/proc/$$/fd/5"
exec 5<&-

check "a file to rename is created" raises 'echo 2 >file' ""
must "its new name gets a mount" before_replay 'mv file e/m' 'limit mount --bind "$WORK/list" "$M2/e/m"'
check "a mount on its new name is not dropped" lacks "MOVED|CREATE|DELETE" take_events
check "that mount stays" limit umount "$M2/e/m"
check "a renamed file that stays open is reported as moved away and written" raises_late 'mv e/m e/n' \
	'exec 5<"$M2/e/n"' "MOVED_FROM e/m;$(written e/n)"
check "it keeps its new path" is "$M2/e/n" readlink "/proc/$$/fd/5"
exec 5<&-

# ---- The helper ---------------------------------------------------------

check "its scratch directory is closed to programs" fails_with "too long" \
	limit stat "$M2/$(printf %256s '' | tr ' ' .)"
kill -KILL "$(inotify_helper)"
check "a killed helper loses no event" raises 'mkdir e/z' "CREATE,ISDIR e/z"
check "no event was lost" not has_logged " warning inotify-lost " 2

check "an idle helper keeps no copy of the mount" poll is "0 1 2" sh -c 'ls "$0" | xargs' "/proc/$(inotify_helper)/fd"
check "a tmpfs covers the mount" limit mount -t tmpfs tmpfs "$M2"
check "it has the same directory" limit mkdir "$M2/e"
check "node 1 creates a file" limit touch "$M1/e/hidden"
check "node 2 reports the loss" poll has_logged " warning inotify-lost " 2
check "the helper created nothing in the tmpfs" is "" limit ls -A "$M2/e"
check "the mount is uncovered" poll limit umount "$M2"
must "the events from under the cover are discarded" take_events
check "events return when the mount is uncovered" raises 'mkdir e/back' "CREATE,ISDIR e/back"

end_watcher
check "the nodes stop" stop_cluster
finish
