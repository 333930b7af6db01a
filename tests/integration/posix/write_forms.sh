#!/bin/sh
#
# Writes a file in every common way, from bash and dash, while a reader polls
# it. The reader must see the old or the new value. It must never see a mixed
# value, nor an empty one unless the command writes an empty value.
#
# The test first shows on a local file that the reader detects each violation.
#
# Usage: write_forms.sh [quick|common] [NODES [pid|ptrace]]
#
# With "quick", only bash runs the forms that pause, and only one pause is long.
# With "common", only the most common forms and concurrent appends are tested.
#
# With several nodes, node 3 is written and node 2 is read. Node 3 cannot
# inspect its callers with "pid" (it has its own pid namespace) or with "ptrace"
# (it lacks CAP_SYS_PTRACE).

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse

QUICK=false COMMON=false
case ${1:-} in
quick) QUICK=true && shift ;;
common) COMMON=true && shift ;;
esac
NODES=${1:-1}
HIDDEN=${2:-}
[ -z "$HIDDEN" ] || [ "$(id -u)" = 0 ] || skip_all "only root can hide callers"
find_shells
SHELLS=$ALL_SHELLS

prefix_of() {
	case $1-$HIDDEN in
	3-pid) echo unshare --pid --fork --kill-child ;;
	3-ptrace) echo setpriv --bounding-set -sys_ptrace ;;
	esac
}

# In seconds: two pauses before a first write, and one that is longer than any
# timer. A new file waits NEW_MS for its first write; a local reader commits it
# sooner than the timer does.
if [ "$NODES" = 1 ]; then
	SHORT_S=0.2 LONG_S=0.4 HOLD_S=2.3 NEW_MS=1000
else
	SHORT_S=0.5 LONG_S=1 HOLD_S=5 NEW_MS=2000
fi

FORM_ROUNDS=4
ROUNDS=$FORM_ROUNDS
# The reader needs MIN_READS reads for its result to count. A form is repeated
# until then, but not started again after REPEAT_S seconds (-1: never repeated).
MIN_READS=20
REPEAT_S=60
LONG=$(printf '%0300d' 4)

# watch OPTIONS FILE ALLOWED...: starts the reader.
watch() {
	: >"$WORK/watch" # The child may open it after the first poll.
	"$TOOLS/watch_value" -t 3600 -n "$MIN_READS" "$@" >"$WORK/watch" 2>&1 &
	WATCHER=$!
	track_pid "$WATCHER"
	poll grep -q watching "$WORK/watch"
}

watch_ends() {
	kill -TERM "$WATCHER"
	wait "$WATCHER"
	watched=$?
	untrack_pid "$WATCHER"
	cat "$WORK/watch"
	return "$watched"
}

# watched OPTIONS SHELL SCRIPT ALLOWED...: runs the script ROUNDS times under
# the reader, and again if the reader needs more reads. In the script, $k is the
# file and $seen is the reader's path to it.
watched() {
	watch_options=$1
	shell=$2
	script=$3
	shift 3
	# shellcheck disable=SC2086 # It is a list of options.
	watch $watch_options "$SEEN" "$@" || {
		cat "$WORK/watch"
		return 1
	}
	last_begin=$(($(now_ms) + REPEAT_S * 1000))
	while :; do
		in_shell "$shell" "k=\$1 long=\$2 work=\$3 seen=\$4
			for i in \$(seq $ROUNDS); do $script
			done" "$K" "$LONG" "$WORK" "$SEEN"
		form=$?
		if [ "$form" != 0 ] || grep -q enough "$WORK/watch" ||
			[ "$(now_ms)" -gt "$last_begin" ]; then
			break
		fi
	done
	echo "the form ended with status $form"
	watch_ends && [ "$form" = 0 ]
}

# retry_if_late COMMAND...: retries a failure if the form reports it ran late.
retry_if_late() {
	for _ in 1 2 3 4 5; do
		rm -f "$WORK/late"
		"$@" && return
		[ -e "$WORK/late" ] || return 1
	done
	return 1
}

# paused FORM: prints a script that runs FORM with a pause of $p seconds. A new
# file waits only NEW_MS for its first write, so the script creates $work/late
# if the machine was too slow for that.
paused() {
	cat <<-END
		case \$v in
		short) p=$SHORT_S ;;
		*) p=$LONG_S ;;
		esac
		begin=\$(date +%s%N)
		$1
		status=\$?
		[ \$((\$(date +%s%N) - begin)) -lt $((NEW_MS - 100))000000 ] ||
			: >"\$work/late"
		[ \$status = 0 ]
	END
}

value() {
	printf '%s\n' "$2" >"$WORK/$1"
}

# watched_from_first SHELL SCRIPT
watched_from_first() {
	cp "$WORK/first" "$K" && watched -v "$1" "$2" "$WORK/first" "$WORK/short" "$WORK/long"
}

# replaces NAME SCRIPT: checks a SCRIPT that writes $v over an existing value,
# alternating a short and a long one. A read after it must return the new value. The
# reader must see the short one, which exists only while the script runs.
replaces() {
	for shell in $SHELLS; do
		check "$shell: $1" retry_if_late watched_from_first "$shell" "
			for v in short \$long; do
				$2
				[ \$? = 0 ] &&
					[ \"\$(cat \"\$seen\")\" = \$v ] || exit 1
			done"
		check "$shell: $1: the last value stays" \
			cmp "$WORK/long" "$SEEN"
	done
}

# creates NAME SCRIPT [OPTIONS]: like replaces, for a key that does not exist.
creates() {
	for shell in $SHELLS; do
		rm -f "$K"
		check "$shell: $1: new" \
			retry_if_late watched "-v ${3:--a}" "$shell" "
			v=short; $2
			[ \$? = 0 ] && rm \"\$k\" || exit 1
			v=\$long; $2
			[ \$? = 0 ] && rm \"\$k\" || exit 1" \
			"$WORK/short" "$WORK/long"
	done
}

both() {
	replaces "$@"
	creates "$@"
}

# empties NAME SCRIPT: checks that the reader sees only the old value and then
# an empty one. For a hidden caller, the value becomes empty shortly after the
# close.
empties() {
	is_empty='{ [ -f "$seen" ] && [ ! -s "$seen" ]; }'
	[ -z "$HIDDEN" ] || is_empty="until $is_empty; do sleep 0.01; done"
	for shell in $ALL_SHELLS; do
		cp "$WORK/short" "$K"
		check "$shell: $1" watched "-v -s" "$shell" "
			echo short >\"\$k\" || exit 1
			$2 || exit 1
			$is_empty || exit 1" \
			"$WORK/short"
		rm -f "$K"
		check "$shell: $1: new" watched "-a -s" "$shell" "
			$2 || exit 1
			$is_empty || exit 1
			rm \"\$k\" || exit 1" "$WORK/short"
	done
}

# finds TEXT OPTIONS SCRIPT: expects the reader to report this violation.
finds() {
	fails_with "$1" watched "$2" sh "$3" "$WORK/short" "$WORK/long"
}

# After its first line, each writer waits for the others, so that all run at once.
appends_lose_nothing() {
	rm -f "$K"
	pids=
	for writer in 1 2 3 4; do
		in_shell bash 'for i in $(seq 100); do
			echo "$2 $i" >>"$1" || exit 1
			[ "$i" != 1 ] || until [ "$(wc -l <"$1")" -ge 4 ]; do sleep 0.01; done
		done' "$K" "$writer" &
		pids="$pids $!"
	done
	for pid in $pids; do
		wait "$pid" || return 1
	done
	for writer in 1 2 3 4; do
		for i in $(seq 100); do
			echo "$writer $i"
		done
	done | sort >"$WORK/expected"
	limit sort "$K" | diff - "$WORK/expected" | head
	limit sort "$K" | cmp - "$WORK/expected"
}

value first first
value short short
value long "$LONG"

# ---- The reader detects violations --------------------------------------

K=$WORK/ordinary
SEEN=$K
cp "$WORK/short" "$K"
ROUNDS=3
REPEAT_S=0
check "the reader reports too few reads" \
	finds "wrong: too few reads" '-n 1000000000' 'cat "$k"'
check "the reader finds that it did not see a value" \
	finds "wrong: not seen: value2" -v 'cat "$k"'
check "the reader finds that the value was never empty" \
	finds "wrong: not seen: empty" -s 'cat "$k"'
REPEAT_S=60
check "the reader finds an empty value of an ordinary file" \
	finds "wrong: empty" "" \
	'(sleep 0.05; echo "$long") >"$k"'
check "the reader finds a mixed value of an ordinary file" \
	finds "wrong: mixed" "" \
	'{ printf sho; sleep 0.05; printf "rt\n"; } >"$k"'
check "the reader finds an absent ordinary file" \
	finds "wrong: absent" "" \
	'rm "$k"; sleep 0.05; echo short >"$k"'
check "the reader accepts mv over an ordinary file" \
	watched "" sh 'echo "$long" >"$k.new"; mv "$k.new" "$k"' \
	"$WORK/short" "$WORK/long"
ROUNDS=$FORM_ROUNDS

# ---- The forms ----------------------------------------------------------

if [ "$NODES" = 1 ]; then
	must "the node starts" start_node
	K=$MNT/k
	SEEN=$K
else
	must "$NODES nodes start" start_cluster "$NODES"
	K=$WORK/m3/k
	SEEN=$WORK/m2/k
fi

both 'echo > k' 'echo "$v" >"$k"'
both 'mv new k' 'echo "$v" >"$k.new" && mv "$k.new" "$k"'
check ">> of four programs loses and doubles nothing" appends_lose_nothing
! "$COMMON" || finish

both 'printf > k' 'printf "%s\n" "$v" >"$k"'
both 'cat <<E > k' 'cat <<E >"$k"
$v
E
'
both 'tee k' 'echo "$v" | tee "$k" >/dev/null'
both '/bin/echo > k' '/bin/echo "$v" >"$k"'
cp_form='case $v in
	short) cp "$work/short" "$k" ;;
	*) cp "$work/long" "$k" ;;
	esac'
replaces 'cp file k' "$cp_form"
# cp creates a missing file with O_EXCL. That can serve as a lock, so it is not
# deferred, and the file is empty until the data follows.
creates 'cp file k' "$cp_form" "-a -e"
both 'exec 7> k' 'exec 7>"$k"; echo "$v" >&7; exec 7>&-'
if makes_call ftruncate dd of="$WORK/probe"; then
	skip 'dd of=k' "this dd stores an empty value first, with ftruncate"
else
	replaces 'dd of=k' 'echo "$v" | dd of="$k" status=none'
fi
replaces 'sed -i k' 'sed -i "s/.*/$v/" "$k"'
replaces 'perl -i k' 'perl -i -pe "s/.*/$v/" "$k"'

# A pause between opening and writing.
ROUNDS=1
! "$QUICK" || SHELLS=bash
both '(sleep; echo) > k' "$(paused '(sleep $p; echo "$v") >"$k"')"
both 'exec 7> k; sleep; echo >&7' \
	"$(paused 'exec 7>"$k"; sleep $p; echo "$v" >&7; exec 7>&-')"

# A descriptor belongs to the process, whichever thread opened it.
both 'python: a thread opens, and ends' "$(paused 'python3 -c "import os, sys
import threading, time
fds = []
def begin():
    fds.append(os.open(sys.argv[1], os.O_WRONLY | os.O_CREAT | os.O_TRUNC))
thread = threading.Thread(target=begin)
thread.start()
thread.join()
os.close(os.dup(fds[0]))
time.sleep(float(sys.argv[3]))
os.write(fds[0], sys.argv[2].encode() + b\"\\n\")" "$k" "$v" $p')"

# The old value stays until the write, however long that takes. This also holds
# if the opener closes a duplicate, has the file open for reading too, or leaves
# the write to a child.
for shell in $SHELLS; do
	while read -r form; do
		cp "$WORK/short" "$K"
		check "$shell: $form" watched -v "$shell" "p=$HOLD_S; $form" \
			"$WORK/short" "$WORK/long"
		check "$shell: the new value is stored" \
			cmp "$WORK/long" "$SEEN"
		! "$QUICK" || HOLD_S=$LONG_S
	done <<-'END'
		(sleep $p; echo "$long") >"$k"
		exec 7>"$k"; sleep $p; echo "$long" >&7; exec 7>&-
		exec 8<"$k" 7>"$k"; sleep $p; echo "$long" >&7; exec 7>&- 8<&-
		exec 7>"$k"; (sleep $p; echo "$long" >&7); exec 7>&-
	END
done
SHELLS=$ALL_SHELLS

# The opener's last close commits the truncation, even if a child still has the
# file open.
close_commits_truncation() {
	in_shell "$1" 'exec 8<"$1" 7>"$1"; sleep 3600 & echo $! >"$2"
		exec 7>&-; [ ! -s "$1" ]' "$K" "$WORK/sleeper"
	rv=$?
	kill "$(cat "$WORK/sleeper")"
	return "$rv"
}
for shell in $ALL_SHELLS; do
	[ -z "$HIDDEN" ] || break # The truncation waits for the release.
	cp "$WORK/short" "$K"
	check "$shell: exec 7> k; sleep & exec 7>&- empties it" \
		close_commits_truncation "$shell"
done

# A new file has no old value to show, so it appears empty after 2 s.
appears_empty() {
	rm -f "$K"
	watched "-v -a -s" sh 'exec 7>"$k"; sleep 3; echo "$long" >&7; exec 7>&-' "$WORK/long" && return
	# On a busy machine, the reader can miss the third second.
	[ "$(grep wrong: "$WORK/watch")" != "wrong: not seen: empty" ] || : >"$WORK/late"
	return 1
}
check "exec 7> k; sleep 3: new: is empty within 2 s" retry_if_late appears_empty

ROUNDS=2
both 'python: open, write, close' 'python3 -c "import sys
f = open(sys.argv[1], \"w\")
f.write(sys.argv[2] + \"\n\")
f.close()" "$k" "$v"'
both 'perl: open, print' 'perl -e "open(my \$f, q(>), \$ARGV[0]) or die;
print \$f \$ARGV[1], qq(\n); close(\$f) or die" "$k" "$v"'
ROUNDS=$FORM_ROUNDS

empties ': > k' ': >"$k"'
empties '> k' '>"$k"'
empties 'true > k' 'true >"$k"'
empties 'cp /dev/null k' 'cp /dev/null "$k"'
empties 'cat /dev/null > k' 'cat /dev/null >"$k"'
empties 'truncate -s 0 k' 'truncate -s 0 "$k"'
empties 'printf "" > k' 'printf "" >"$k"'
empties 'python: open, close' \
	'python3 -c "import sys; open(sys.argv[1], \"w\").close()" "$k"'

# ---- Commands that run while a new file is open ---------------------------

# starts SCRIPT: runs the script after `exec 3>k` has created the file. The
# final ":" keeps the shell from replacing itself with the program.
starts() {
	for shell in $ALL_SHELLS; do
		rm -f "$K"
		check "$shell: exec 3> k; $1" in_shell "$shell" \
			'k=$1; dir=${1%/*}; exec 3>"$k"; eval "$2" || exit 1; :' \
			"$K" "$1"
	done
}

starts 'chmod 600 "$k" && [ "$(stat -c %a "$k")" = 600 ]'
starts 'ls "$dir" | grep -qxF "${k##*/}"'
starts 'mv "$k" "$k.new" && echo v >&3 && [ "$(cat "$k.new")" = v ]'
starts 'rm "$k" && [ ! -e "$k" ]'
starts 'cmp "$k" /dev/null'

# ---- Parts of a value ---------------------------------------------------

echo shirt >"$WORK/shirt"
cp "$WORK/short" "$K"
check "dd conv=notrunc changes a part atomically" watched -v sh '
	printf i | dd of="$k" bs=1 seek=2 conv=notrunc status=none || exit 1
	printf o | dd of="$k" bs=1 seek=2 conv=notrunc status=none || exit 1' \
	"$WORK/short" "$WORK/shirt"
check "dd conv=notrunc leaves the rest" holds "$K" short
printf sho >"$WORK/cut"
printf 'sho\0\0\0' >"$WORK/zeros"
check "truncate -s shrinks and extends atomically" watched -v sh '
	truncate -s 3 "$k" || exit 1
	truncate -s 6 "$k" || exit 1' \
	"$WORK/short" "$WORK/cut" "$WORK/zeros"
ROUNDS=1
echo one >"$WORK/one"
printf 'one\ntwo\n' >"$WORK/two"
for shell in $ALL_SHELLS; do
	cp "$WORK/short" "$K"
	check "$shell: { echo; echo; } > k shows one line, then both" \
		watched "" "$shell" '{ echo one; echo two; } >"$k"' \
		"$WORK/short" "$WORK/one" "$WORK/two"
	check "$shell: both lines are stored" cmp "$WORK/two" "$SEEN"
	# bash makes two writes here.
	cp "$WORK/short" "$K"
	check "$shell: printf 'one\\ntwo\\n' > k shows whole lines" \
		watched "" "$shell" 'printf "one\ntwo\n" >"$k"' \
		"$WORK/short" "$WORK/one" "$WORK/two"
	check "$shell: both lines are stored" cmp "$WORK/two" "$SEEN"
done
cp "$WORK/one" "$K"
# An append cannot be repeated, so the reader needs only one read before it and
# one after.
MIN_READS=2
REPEAT_S=-1
check ">> appends atomically" watched -v sh 'echo two >>"$k"' \
	"$WORK/one" "$WORK/two"
check ">> leaves both" cmp "$WORK/two" "$SEEN"
cp "$WORK/short" "$K"
ROUNDS=2
REPEAT_S=60
MIN_READS=20
check "python r+: truncate is a change of its own" watched "-v -s" sh '
	for word in shirt short; do
		python3 -c "import sys, time
f = open(sys.argv[1], \"r+\")
f.truncate(0)
time.sleep(0.03)
f.write(sys.argv[2] + \"\n\")
f.close()" "$k" $word || exit 1
	done' "$WORK/short" "$WORK/shirt"

# A descriptor that was opened with O_TRUNC and never written must not erase a
# later value.
cp "$WORK/short" "$K"
later_value_stays() {
	in_shell "$1" 'exec 7>"$1"; echo shirt >"$1"; exec 7>&-' "$K" &&
		limit cmp "$WORK/shirt" "$K"
}
others_append() {
	in_shell "$1" 'exec 7>"$1"; sh -c "echo shirt >>\"\$1\"" - "$1"
		exec 7>&-' "$K" && limit cmp "$WORK/shirt" "$K"
}
killed_before_it_writes() {
	cp "$WORK/short" "$K" &&
		exits_with 137 opened in_shell "$1" 'exec 7>"$1" && echo opened && kill -9 $$' "$K" &&
		limit cmp "$WORK/short" "$K"
}
for shell in $ALL_SHELLS; do
	check "$shell: exec 7> k; echo > k; exec 7>&-" later_value_stays "$shell"
	check "$shell: exec 7> k; echo >> k; exec 7>&-" others_append "$shell"
	# The daemon cannot see that a hidden caller was killed.
	[ -n "$HIDDEN" ] || check "$shell: killed after > k: the value stays" \
		killed_before_it_writes "$shell"
done

check "> k 2>&1 keeps both" is ab in_shell sh \
	'{ printf a; printf b >&2; } >"$1" 2>&1; cat "$2"' "$K" "$SEEN"
check "> k 2> k: the first write of each replaces" is b in_shell sh \
	'{ printf aaa; printf b >&2; } >"$1" 2>"$1"; cat "$2"' "$K" "$SEEN"

remove_key() {
	rm -f "$K"
}
for shell in $ALL_SHELLS; do
	check "$shell: echo v > new is one entry" \
		one_entry remove_key in_shell "$shell" 'echo v >"$1"' "$K"
done

finish
