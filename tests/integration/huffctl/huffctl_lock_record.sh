#!/bin/sh
#
# Tests that the record which huffctl lock keeps in its file is no change for
# watch, log, revert and import, but remains one for .watch and .ctl/log.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/background_lib.sh"

need_fuse
LOCK=$MNT/app/lock

change() {
	in_shell sh "set -e; cd \"\$1\"; $1" "$MNT"
}

record() {
	limit getfattr --absolute-names --only-values -n user.huffctl.ended "$LOCK"
}

# logged ARGUMENT...: prints the operations and paths since $START.
logged() {
	ctl_here log --since "$START" "$@" >"$WORK/changes" && awk '{ print $5, $6 }' "$WORK/changes"
}

# watched JOB: prints the job's events, without their revisions.
watched() {
	sed -nE 's/^[0-9]+ (.* app.*)/\1/p' "$WORK/$1.out"
}

# The record of a clean exit saves the first holder 8 s.
set_up() {
	start_node --keep-mount && change 'mkdir app; echo 1 >app/config; flock app/lock true
		fence=$(getfattr --only-values -n user.huffleraft.fence app/lock)
		setfattr -n user.huffctl.ended -v "0 $fence $(stat -c %i app/lock) app/lock" app/lock' &&
		START=$(limit cat "$MNT/.revision")
}

must "a node has a lock file" set_up

background job "$HUFFCTL" watch "$MNT/app" -- "$HUFFCTL" lock "$LOCK" -- echo ran
check "a watcher's command takes the lock" prints job ran
check "a watcher's command records its exit in the lock" poll is "$((START + 3))" limit cat "$MNT/.revision"
check "the daemon is reloaded" ctl_here reload
check "the next holder does not wait" is "" in_shell sh '"$@" 2>&1' "$HUFFCTL" lock "$LOCK" -- true
check "log does not list the record" is "" logged
check "a summary does not list the record" is "" logged --summary
check ".ctl/log lists each write of the record" is "6 attrib app/lock" in_shell sh \
	'head -n 6 "$1" | cut -d " " -f 8- | uniq -c | xargs' "$MNT/.ctl/log"
check ".watch lists the record" is "$((START + 1)) attrib app/lock" in_shell sh \
	'exec 3<>"$1" && echo "from $2" >&3 && head -n 1 <&3' "$MNT/.watch" $((START + 1))

change 'chmod 600 app/lock; setfattr -n user.note -v 1 app/lock; echo 2 >app/config'
REAL="attrib app/lock
attrib app/lock
modify app/config"
check "a watcher sees a later change" prints job "modify app/config"
check "watch lists a lock file's chmod and setfattr, but not its record" is "$REAL" watched job
check "the watcher ends" ends_on job TERM 143
check "log lists a lock file's chmod and setfattr" is "$(echo "$REAL" | tac)" logged

check "the node restarts" eval 'stop_node && start_node'
background old "$HUFFCTL" watch --from $((START + 1)) "$MNT/app"
check "a watcher reads the history" prints old "modify app/config"
check "the history tells the record from other attributes" is "$REAL" watched old
check "that watcher ends" ends_on old TERM 143

change "setfattr -x user.note app/lock; setfattr -n user.huffctl.ended -v old app/lock"
START=$(limit cat "$MNT/.revision")
limit cp -a "$MNT/app" "$WORK/copy"
background holder flock "$LOCK" sh -c 'echo holds; exec sleep 1000'
check "the lock is held" prints holder holds
change 'setfattr -n user.huffctl.ended -v new app/lock; echo 3 >app/config'
check "a revert passes a held lock whose record differs" is "modify app/config" \
	ctl_here revert app --to "$START" --yes
change 'echo 4 >app/config'
check "an import passes a held lock whose record differs" ctl_here import --delete "$WORK/copy" app
check "both leave the record alone" is new record
change 'chmod 644 app/lock'
check "a revert stops at a held lock whose mode differs" exits_with 75 "locked app/lock" \
	ctl_here revert app --to "$START" --yes

finish
