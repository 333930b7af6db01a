#!/bin/sh
#
# Tests huffctl log --summary and --until, and the names of users, on two nodes.
# The unit test of fs/huffctl/history/bursts.c has the rules that depend on time.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/import_lib.sh"

need_fuse
[ "$(id -u)" = 0 ] || skip_all "it needs root"
AS_USER="setpriv --reuid 65534 --regid 65534 --clear-groups"
chmod 755 "$WORK"
M1=$WORK/m1
M2=$WORK/m2

# step MOUNT SCRIPT: runs it there, and sets BEFORE and AFTER to the revisions.
step() {
	BEFORE=$(limit cat "$1/.revision") && in_shell sh "set -e; cd \"\$1\"; $2" "$1" &&
		AFTER=$(limit cat "$1/.revision")
}

# logged MOUNT ARGUMENT...: prints the log of the last step, without the times.
logged() {
	limit "$HUFFCTL" log --since "$BEFORE" --mount "$@" |
		sed -E 's/ +[0-9-]{10}T[0-9:]{8} +/ /; s/  +/ /g'
}

# json FIELDS MOUNT ARGUMENT...
json() {
	fields=$1
	shift
	limit "$HUFFCTL" log --json --since "$BEFORE" --mount "$@" | python3 -c 'import json, sys
for line in sys.stdin:
    print(*(repr(json.loads(line)[key]) for key in sys.argv[1].split()))' "$fields"
}

must "two nodes start" start_cluster 2 -o allow_other

step "$M2" "mkdir -m 777 public; $AS_USER mkdir public/d"
check "a user of this node has a name" is "$AFTER n2 nobody create public/d" \
	logged "$M2" -n 1
check "a user of another node has a number, unless it is root" is \
	"$AFTER n2 65534 create public/d
$((AFTER - 1)) n2 root create public" logged "$M1"
check "JSON has that number as the user" is "'65534' 65534" json "user uid" "$M1" -n 1
check "a summary has a line for each user" is "$AFTER n2 65534 1 created: public/d
$((AFTER - 1)) n2 root 1 created: public" logged "$M1" --summary
check "-n counts a summary's lines" is "$AFTER" json first "$M1" --summary -n 1

# One transaction has one time, so a slow machine cannot split these bursts.
mkdir -p "$WORK/empty" "$WORK/tree/d"
(cd "$WORK/tree/d" && seq 100 | xargs touch)
import "$WORK/tree" "$M1/app" >"$OUTPUT" 2>&1
step "$M1" "$HUFFCTL import --atomic --delete $WORK/empty app" >"$OUTPUT" 2>&1
check "the removal of a directory is one line" is \
	"$((BEFORE + 1))..$AFTER n1 root 101 deleted in app/d: 99, 98, 97, ..." \
	logged "$M2" --summary app/d
check "a summary in JSON has the range, the counts and the path" is \
	"$((BEFORE + 1)) $AFTER 101 0 False 'app/d'" \
	json "first last deleted created busy path" "$M2" --summary app/d

step "$M1" 'mv public "$(printf "a\033b")"'
check "a rename's range has both of its revisions" is \
	"$((BEFORE + 1))..$AFTER n1 root 1 renamed in .: a\\0033b, public" logged "$M1" --summary
step "$M1" 'chmod 700 a?b'
check "a summary escapes its path" is "$AFTER n1 root 1 with new attributes: a\\0033b" \
	logged "$M1" --summary

step "$M1" "echo 1 >one; mkdir .rev/point; date +%FT%T.%N >$WORK/moment; echo 1 >two"
for when in $((BEFORE + 1)) point "$(cat "$WORK/moment")"; do
	check "--until $when leaves out later changes" is "'one'" json path "$M1" --until "$when"
done
check "--until also limits a summary" is "$((BEFORE + 1)) n1 root 1 created: one" \
	logged "$M1" --summary --until point
check "-n counts from --until" is "'one'" json path "$M1" -n 1 --until point
check "an --until that lies ahead leaves out nothing" is "'two'
'one'" json path "$M1" --until 2200-01-01
check "an --until before the history lists nothing" is "" \
	limit "$HUFFCTL" log --until 2001-01-01 "$M1"
check "--until may not precede --since" exits_with 2 "--until lies before --since" \
	limit "$HUFFCTL" log --since now --until point "$M1"
check "--until refuses what is no time" exits_with 2 "is not a revision" \
	limit "$HUFFCTL" log --until 24:00 "$M1"
LONG=$M1/the-first-long-directory/the-second-long-directory
step "$M1" "mkdir -p $LONG && cd $LONG && touch first-long-name second-long-name third-long-name"
must "undo lists that on a terminal" in_shell sh \
	'script -qec "$1 undo $2 --since $3" /dev/null </dev/null | tr -d "\r" >"$4"' \
	"$HUFFCTL" "$M1" "$BEFORE" "$WORK/screen"
check "undo's list fits a terminal, except for a long path" lacks '.{81}' grep -vF "$M1/" "$WORK/screen"
check "undo's list splits no name" grep -w second-long-directory "$WORK/screen"
check "a long command of undo's list continues on the next line" \
	grep -E "^ +[0-9.]+ --user root --node n1$" "$WORK/screen"
check "that command can be pasted" in_shell sh \
	"$(sed -n "/huffctl undo/,+1 { s,huffctl undo,$HUFFCTL undo --yes,; p; }" "$WORK/screen")"
check "in a pipe, undo's list keeps a line for each change and command" is 2 \
	in_shell sh '"$1" undo "$2" -n 1 | wc -l' "$HUFFCTL" "$M1"
check "a summary has no diffs" exits_with 2 "exclude each other" \
	limit "$HUFFCTL" log --summary -p "$M1"
check "a summary points out a mistyped path" exits_with 0 '"typo" does not exist' \
	limit "$HUFFCTL" log --summary "$M1/typo"
check "a summary to a full output is an error" exits_with 1 "No space left" \
	in_shell sh '"$1" log --summary "$2" >/dev/full' "$HUFFCTL" "$M1"

check "the nodes stop" stop_cluster
finish
