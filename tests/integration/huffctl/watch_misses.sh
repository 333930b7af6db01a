#!/bin/sh
#
# Checks that a watch sees the changes that have no event at its path, and that it
# says so if its path cannot have events.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/background_lib.sh"

need_fuse
[ "$(id -u)" = 0 ] || skip_all "only root can watch as another user"
chmod 755 "$WORK"
cp "$HUFFCTL" "$WORK/huffctl"
AS_USER="setpriv --reuid 65534 --regid 65534 --clear-groups"

change() {
	in_shell sh "cd '$MNT' && $1"
}

revision() {
	limit cat "$MNT/.revision"
}

# watch NAME PATH [FROM [WRAPPER]]: watches from the next revision by default.
watch() {
	# shellcheck disable=SC2086 # A list of words.
	background "$1" ${4:-} "$WORK/huffctl" watch --from "${3:-$(($(revision) + 1))}" "$MNT/$2"
}

# events NAME DIRECTORY: prints the watcher's lines so far, which a new name ends.
events() {
	change "mkdir $2/mark$COUNT" && prints "$1" "mark$COUNT$" >&2 &&
		grep -v /mark "$WORK/$1.out" | cut -d ' ' -f 2- | paste -sd ,
}

# waits PATH REVISION: prints the word of a wait, which a reload ends if nothing else does.
waits() {
	background wait getfattr --absolute-names --only-values -n "user.huffleraft.wait.$2" "$MNT/$1"
	until has_ended "$(cat "$WORK/wait.job")"; do
		ctl_here reload >&2 || return 2
	done
	cut -d ' ' -f 2 "$WORK/wait.out"
}

hard_links() {
	must "a tree is linked" change 'mkdir one other && echo 1 >one/config && cp -al one two'
	before=$(revision)
	watch root two
	watch user two "" "$AS_USER"
	watch other other
	must "the file is written" change 'echo 2 >two/config'
	check "a user's watch is woken by a write to a hard link" prints user "changed two"
	check "root's watch reports a hard link under its watched name" is "modify two/config" events root two
	check "a wait on another directory stays quiet" is quiet waits other "$before"
	must "the file's mode changes after that reload" change 'chmod 640 one/config'
	check "a watch sees a hard link after a reload" is "modify two/config,attrib two/config" events root two
	check "a watch of another directory reports nothing" is "" events other other
	must "a file with long names is linked" change 'long=$(printf %0200d 1) && mkdir busy && : >busy/a$long && ln busy/a$long busy/b$long'
	before=$(revision)
	must "that file is written often" change 'for i in $(seq 100); do echo >>"$(echo busy/a*)"; done'
	check "a busy file with two names elsewhere ends no wait" is quiet waits other "$before"

	before=$(revision)
	must "the first name goes after a write" change 'echo 3 >one/config && rm -r one'
	check "a late wait sees a write through a name that is gone" is changed waits two "$before"
	must "a file with one name is written and moved in" change 'echo 1 >new && echo 2 >>new && mv new two/new'
	must "the node restarts" restart_node --keep-mount
	watch late two $((before + 1))
	check "the history gives the write to the link, but not the one before the move" \
		is "modify two/config,moved_to two/new" events late two

	must "a file gets 100 names" change 'mkdir many && echo 1 >many/0 && for i in $(seq 98); do ln many/0 many/$i; done &&
		mkdir last && ln many/0 last/file'
	watch last last
	must "that file is written" change 'echo 2 >many/0'
	check "a file with too many names counts as a change anywhere" is "modify ." events last last
	for job in root user other late last; do
		must "the watcher $job ends" ends_on "$job" TERM 143
	done
}

# Such a watch cannot resume, so it must keep its descriptor.
read_only_reload() {
	must "a tree is linked" change 'mkdir here there && echo 1 >there/config && ln there/config here/config'
	must "the mount is bound read-only" eval 'mkdir "$WORK/ro" && mount --bind -o ro "$MNT" "$WORK/ro"'
	track_mount "$WORK/ro"
	background ro "$HUFFCTL" watch "$WORK/ro/here" -- echo ran
	must "a watch starts there" prints ro ran
	must "the node reloads" ctl_here reload
	must "two directories change" change 'echo 1 >there/key && mkdir here/next'
	check "a watch on a read-only mount loses no event at a reload" prints ro "create here/next"
	must "the node reloads again" ctl_here reload
	must "the watch is paused" send ro STOP
	must "the link is written and removed" change 'echo 2 >there/config && rm there/config'
	must "the watch goes on" send ro CONT
	check "that watch sees a write to a hard link just after a reload" prints ro "modify here/config"
	check "that watch reports no gap" lacks gap cat "$WORK/ro.out"
	must "the watch ends" ends_on ro TERM 143
	must "the bind mount goes" umount "$WORK/ro"
}

several_paths() {
	check "a watch of several paths keeps them all at a reload" \
		limit python3 "$(dirname "$0")/../lib/watch.py" keeps_paths "$MNT" "$MNT" "$HUFFCTL"
}

# A reload ends the wait as its 30 seconds would.
prints_after_reload() {
	ctl_here reload && grep "$1" "$WORK/loop.out"
}

swapped_link() {
	sed -n '/^## React to changes/,/^Node.js/p' "$(dirname "$0")/../../../docs/use/keys.md" |
		sed -n "/^import/,/sleep/{s|/mnt/kv/app/web|$MNT/current|;p}" >"$WORK/loop.py"
	must "a link leads to a tree" change 'mkdir v1 v2 && echo old >v1/key && echo new >v2/key && ln -s v1 current'
	background loop python3 "$WORK/loop.py"
	must "the loop of use/keys.md starts" prints loop old
	must "the link is replaced" change 'ln -s v2 next && mv -T next current'
	check "that loop sees the new tree after a quiet wait" poll prints_after_reload new
	must "the loop ends" ends_on loop TERM 143
}

paths_without_events() {
	for path in .join .status .rev/1 .stale/.ctl; do
		check "a watch of $path is refused" exits_with 5 "is a control file" \
			limit timeout 10 "$HUFFCTL" watch "$MNT/$path"
	done
	watch new new-key
	check "a missing path causes a warning" prints new "warning: $MNT/new-key does not exist"
	must "the key appears" change 'mkdir new-key'
	check "the watch then reports it" prints new "create new-key"
	watch stale .stale/new-key
	check "a watch below .stale works, and gives no warning" is "" events stale new-key
	must "both watchers end" eval 'ends_on new TERM 143 && ends_on stale TERM 143'
}

other_cluster() {
	must "a key is written" change 'echo first >key'
	background root "$HUFFCTL" watch "$MNT/key" -- cat "$MNT/key"
	# shellcheck disable=SC2086 # A list of words.
	background user $AS_USER "$WORK/huffctl" watch "$MNT/key" -- cat "$MNT/key"
	must "two watchers start" eval 'prints root first && prints user first'
	must "the node restarts" restart_node
	must "both are back" eval 'prints root "online daemon" && prints user "online daemon"'
	ahead=$(($(revision) + 5))
	must "the node stops" stop_node
	for job in root user; do
		must "$job has noticed" poll is 2 grep -c "offline no-daemon" "$WORK/$job.out"
		check "a restart does not run the command of $job" is 1 grep -c first "$WORK/$job.out"
		must "$job pauses" freeze "$(cat "$WORK/$job.job")"
	done
	DATA=$WORK/second
	must "another cluster starts" start_node
	must "it passes the watchers' revision" change "echo second >key && for i in \$(seq $ahead); do echo >other; done"
	for job in root user; do
		send "$job" CONT
		check "$job is told of the other cluster" prints "$job" "gap other-history"
		check "the command of $job sees its value" prints "$job" second
		must "$job ends" ends_on "$job" TERM 143
	done
}

must "a node starts" start_node --keep-mount
[ $# != 0 ] || set -- hard_links read_only_reload several_paths swapped_link paths_without_events other_cluster
for scenario; do
	"$scenario"
done

finish
