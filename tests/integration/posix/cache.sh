#!/bin/sh
#
# -o cache=SECONDS on one node: without it the kernel asks each time, with it it
# answers by itself, and what programs see of what they do is as on ext4.

# shellcheck source=tests/integration/lib/lib.sh
. "$(dirname "$0")/../lib/lib.sh"

need_fuse
COHERENT=$(dirname "$0")/../lib/coherent.py
KEEP=600 # Seconds: nothing is dropped for its age here.
FILES=100
LOCAL=$WORK/local
if ! make_disk 128 "$LOCAL" noatime 4096; then
	skip_all "no disk can be mounted here"
fi

# What is preloaded does not go with a sanitizer.
if [ -z "$SANITIZER" ]; then
	export COUNTOPS="$WORK/ops"
	NODE_PRELOAD=$TOOLS/countops.so
fi

# Of <linux/fuse.h>: LOOKUP and GETATTR.
asked() {
	lookups=$(od -An -t u8 -j 8 -N 8 "$COUNTOPS" | tr -d ' ')
	getattrs=$(od -An -t u8 -j 24 -N 8 "$COUNTOPS" | tr -d ' ')
	echo $((lookups + getattrs))
}

# asks COMMAND...: prints how often the kernel asked for it.
asks() {
	from=$(asked)
	limit "$@" >"$WORK/shown" || return 1
	echo $(($(asked) - from))
}

make_files() {
	mkdir "$MNT/files" &&
		for i in $(seq "$FILES"); do
			echo "$i" >"$MNT/files/$i" || return 1
		done
}

# is_strict: each file is asked for each time.
is_strict() {
	for _ in 1 2 3; do
		n=$(asks ls -l "$MNT/files") || return 1
		echo "asked $n times"
		[ "$n" -ge "$FILES" ] || return 1
	done
}

# The first time by name, the second for attributes, then no more; some are for
# the way to it, or somebody else's.
is_remembered() {
	n=$(asks ls -l "$MNT/files") || return 1
	echo "asked $n times"
	[ "$n" -le 5 ]
}

counted() {
	[ -n "$SANITIZER" ] || check "$@"
}

check "a node" start_node
[ "$FAILED" = 0 ] || finish
check "files" make_files
counted "by default the kernel asks each time" is_strict
check "restart with cache=0" restart_node -o cache=0
counted "so it does with 0" is_strict

check "restart with cache" restart_node -o "cache=$KEEP"
# A kernel that cannot drop names keeps none: then there is nothing to see.
if grep -q cache-of-names "$NODE_LOG"; then
	echo "# this kernel keeps no names"
	finish
fi
counted "then it knows" poll is_remembered
check "it lists all" [ "$(limit stat "$MNT"/files/* | grep -c File:)" = "$FILES" ]
check "one is changed" in_shell sh 'echo longer >>"$1"/7' "$MNT/files"
check "its new size is seen" is 9 limit stat -c %s "$MNT/files/7"
counted "all others are still known" poll is_remembered

check "what a program does it sees at once" \
	limit python3 "$COHERENT" own "$MNT" 20
compares() {
	timeout -k 1 $((60 * PATIENCE)) "$TOOLS/compare" -n 200 -t 20 -S 3 \
		-m 197 "$LOCAL" "$MNT"
}
check "calls come to the same as on ext4" compares
sed 's/^/# /' "$OUTPUT"

# What the kernel is being told when the node is asked to stop does not hold it.
python3 "$COHERENT" change "$MNT/files" 1 2>/dev/null &
CHANGES=$!
note_pid "$CHANGES"
python3 "$COHERENT" look "$MNT/files" 2>/dev/null &
LOOKS=$!
note_pid "$LOOKS"
applied() {
	limit sed -n 's/^applied: //p' "$MNT/.status"
}
BEFORE=$(applied)
is_changed() {
	[ "$(applied)" -gt $((BEFORE + 20)) ]
}
check "much is changed" poll is_changed
check "the node stops while much is changed" stop_node
for pid in "$CHANGES" "$LOOKS"; do
	kill -KILL "$pid"
	wait "$pid" 2>/dev/null
	forget_pid "$pid"
done
check "nothing is wrong in its database" \
	timeout -k 1 60 "$HUFFCTL" check --data-dir "$DATA"
check "no number of seconds" refuses 2 "not a number of seconds" -o cache=x

finish
