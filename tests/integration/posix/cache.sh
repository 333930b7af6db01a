#!/bin/sh
#
# Tests -o cache=SECONDS on one node. Without the option the kernel sends a
# request for every lookup. With it the kernel answers from its cache, and
# programs still see their own changes as they would on ext4.

. "$(dirname "$0")/../lib/lib.sh"

need_fuse
COHERENT=$(dirname "$0")/../lib/coherent.py
CACHE_SECONDS=600 # So long that no cache entry expires.
FILES=100
LOCAL=$WORK/local
if ! create_disk 128 "$LOCAL" noatime 4096; then
	skip_all "no disk can be mounted here"
fi

# A library cannot be preloaded under a sanitizer.
if [ -z "$SANITIZER" ]; then
	export COUNTOPS="$WORK/ops"
	NODE_PRELOAD=$TOOLS/countops.so
fi

# Prints the number of LOOKUP and GETATTR requests so far. The counters are
# indexed by the opcodes of <linux/fuse.h>.
request_count() {
	lookups=$(od -An -t u8 -j 8 -N 8 "$COUNTOPS" | tr -d ' ')
	getattrs=$(od -An -t u8 -j 24 -N 8 "$COUNTOPS" | tr -d ' ')
	echo $((lookups + getattrs))
}

# requests_for COMMAND...: prints how many such requests the command causes.
requests_for() {
	from=$(request_count)
	limit "$@" >"$WORK/shown" || return 1
	echo $(($(request_count) - from))
}

create_files() {
	mkdir "$MNT/files" &&
		for i in $(seq "$FILES"); do
			echo "$i" >"$MNT/files/$i" || return 1
		done
}

# Succeeds if every listing causes a request for each file.
is_strict() {
	for _ in 1 2 3; do
		n=$(requests_for ls -l "$MNT/files") || return 1
		echo "$n requests"
		[ "$n" -ge "$FILES" ] || return 1
	done
}

# Succeeds once the kernel has cached both names and attributes, which takes two
# listings. A few requests remain, for the path or from other processes.
is_served_from_cache() {
	n=$(requests_for ls -l "$MNT/files") || return 1
	echo "$n requests"
	[ "$n" -le 5 ]
}

counted() {
	[ -n "$SANITIZER" ] || check "$@"
}

must "the node starts" start_node
must "files are created" create_files
counted "by default every lookup reaches the daemon" is_strict
check "restart with cache=0" restart_node -o cache=0
counted "with cache=0 every lookup reaches the daemon" is_strict

check "restart with cache" restart_node -o "cache=$CACHE_SECONDS"
counted "the kernel answers from its cache" poll is_served_from_cache
check "all files are listed" \
	[ "$(limit stat "$MNT"/files/* | grep -c File:)" = "$FILES" ]
check "one file is changed" in_shell sh 'echo longer >>"$1"/7' "$MNT/files"
check "its new size is seen" is 9 limit stat -c %s "$MNT/files/7"
counted "the other files are still cached" poll is_served_from_cache

check "a program sees its own changes at once" \
	limit python3 "$COHERENT" own "$MNT" 20
compares() {
	timeout -k 1 $((60 * TIME_FACTOR)) "$TOOLS/compare" -n 200 -t 20 -S 3 \
		-m 197 "$LOCAL" "$MNT"
}
check "calls have the same results as on ext4" compares
sed 's/^/# /' "$OUTPUT"

# Pending invalidations must not block the shutdown.
python3 "$COHERENT" change "$MNT/files" 1 2>/dev/null &
WRITER=$!
track_pid "$WRITER"
python3 "$COHERENT" stat "$MNT/files" 2>/dev/null &
READER=$!
track_pid "$READER"
applied() {
	limit sed -n 's/^applied: //p' "$MNT/.status"
}
BEFORE=$(applied)
is_changed() {
	[ "$(applied)" -gt $((BEFORE + 20)) ]
}
check "changes are in progress" poll is_changed
check "the node stops during the changes" stop_node
for pid in "$WRITER" "$READER"; do
	kill -KILL "$pid"
	wait "$pid" 2>/dev/null
	untrack_pid "$pid"
done
check "the database is consistent" \
	timeout -k 1 60 "$HUFFCTL" check --data-dir "$DATA"
check "an invalid cache time is refused" \
	refuses 2 "not a number of seconds" -o cache=x

finish
