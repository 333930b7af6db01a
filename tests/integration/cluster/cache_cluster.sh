#!/bin/sh
#
# -o cache=SECONDS on three nodes: the kernel answers by itself what it was told,
# and not for long what another node has changed, also when an answer comes late.

# shellcheck source=tests/integration/lib/lib.sh
. "$(dirname "$0")/../lib/lib.sh"
# shellcheck source=tests/integration/lib/cluster_lib.sh
. "$(dirname "$0")/../lib/cluster_lib.sh"
# shellcheck source=tests/integration/lib/cache_lib.sh
. "$(dirname "$0")/../lib/cache_lib.sh"

LOOKUP_LEN=144 GETATTR_LEN=120 # Bytes of these answers.
SLOWREPLY=$WORK/slowreply
export SLOWREPLY
[ -n "$SANITIZER" ] || NODE_PRELOAD=$TOOLS/slowreply.so

# follows TEXT FORMAT PATH VALUE COMMAND...: what node 1 does is soon seen on
# node 2, which has it in memory.
follows() {
	text=$1 format=$2 path=$3 expected=$4
	shift 4
	check "$text: it is remembered" remember "$M2/$path"
	check "$text: done" "$@"
	check "$text: and seen" poll shows "$format" "$M2/$path" "$expected"
}

# ---- Of others --------------------------------------------------------

start_caching_cluster
check "directories" limit mkdir -p "$M1/d/e"
check "a key" in_shell sh 'echo value >"$1/d/key"' "$M1"

follows "append" %s d/key 11 in_shell sh 'echo more >>"$1/d/key"' "$M1"
follows "replace" %s d/key 4 in_shell sh 'echo new >"$1/d/key"' "$M1"
follows "truncate" %s d/key 100 limit truncate -s 100 "$M1/d/key"
follows "chmod" %a d/key 640 limit chmod 640 "$M1/d/key"
follows "touch" %Y d/key 1000 limit touch -d @1000 "$M1/d/key"
follows "a directory" %a d 700 limit chmod 700 "$M1/d"
follows "its time" %Y d 2000 limit touch -d @2000 "$M1/d"
follows "mkdir" %h d 4 limit mkdir "$M1/d/f"
follows "rmdir" %h d 3 limit rmdir "$M1/d/f"
in_shell sh 'echo longer than it >"$1/d/other"' "$M1"
follows "mv over it" %s d/key 15 limit mv "$M1/d/other" "$M1/d/key"
follows "the root" %h . 4 limit mkdir "$M1/d2"
follows "an open file" %s d/key 16 in_shell sh 'echo >>"$1/d/key"' "$M1"

check "rm: it is remembered" remember "$M2/d/key"
check "rm" limit rm "$M1/d/key"
check "rm: it is gone" poll gone d/key
check "it is made again" limit touch "$M1/d/key"
check "and seen at once: that it was not there was not kept" \
	limit test -e "$M2/d/key"
check "a directory is remembered" remember "$M2/d/e"
check "it is moved" limit mv "$M1/d/e" "$M1/e2"
check "it is gone" poll gone d/e
check "it is there" limit test -d "$M2/e2"
check "it is remembered there" remember "$M2/e2"
check "it is moved with what is in it" in_shell sh \
	'touch "$1/e2/x" && mv "$1/e2" "$1/d/e"' "$M1"
check "it is gone" poll gone e2/x
check "it is there" limit test -f "$M2/d/e/x"

exec 5<"$M2/d/key"
check "an open file is remembered" remember "$M2/d/key"
check "it is made longer" in_shell sh 'echo 12345 >>"$1/d/key"' "$M1"
check "its descriptor shows it" poll descriptor_shows 6
check "it is removed" limit rm "$M1/d/key"
links_shown() {
	[ "$(limit stat -L -c %h "/proc/$$/fd/5")" = "$1" ]
}
check "its descriptor shows that" poll links_shown 0
exec 5<&-

# A name that is gone here when a rename of it is asked for there.
check "a name and another" in_shell sh 'echo 1 >"$1/x" && echo 22 >"$1/y"' "$M1"
check "both are remembered" remember "$M2/x"
check "both are remembered" remember "$M2/y"
check "they are moved by both" in_shell sh \
	'mv "$1/y" "$1/x" && mv "$2/x" "$2/z"' "$M1" "$M2"
check "what was moved last is there" poll shows %s "$M2/z" 3
check "under one name" poll gone x

check "changes are seen within a second" \
	limit python3 "$COHERENT" delay "$M1" "$M2" 1000
sed 's/^/# /' "$OUTPUT"
check "and of the follower by the leader" \
	limit python3 "$COHERENT" delay "$M2/d" "$M1/d" 1000
sed 's/^/# /' "$OUTPUT"

# ---- Removals of what is remembered -----------------------------------

# removes KIND HOW ARGUMENT...
removes() {
	kind=$1
	shift
	limit mkdir "$M1/$COUNT" && limit python3 "$(dirname "$0")/../lib/stale_directory.py" \
		"$kind" "$M2/$COUNT" "$M1/$COUNT" "$@"
}
check "what was moved is whole when the name that it had is removed" \
	removes stopped rmdir "$(pid_of 2)"
if [ -z "$SANITIZER" ]; then
	check "so it is when its new name was remembered before" \
		removes late rmdir "$SLOWREPLY" "$SOON"
	check "and when another comes in its place" \
		removes late rename "$SLOWREPLY" "$SOON"
fi

# ---- Answers that are late --------------------------------------------

# An answer of node 2 of this length is kept back while node 1 changes the key.
caught() {
	[ -e "$SLOWREPLY.held" ]
}

has_applied() {
	[ "$(node_says 2 applied)" -ge "$WANTED" ]
}

# hold_back LENGTH COMMAND...: until its answer is.
hold_back() {
	echo "$1" >"$SLOWREPLY"
	shift
	limit "$@" >"$WORK/late" &
	looks=$!
	poll caught || {
		rm -f "$SLOWREPLY"
		return 1
	}
}

# Once node 2 knows what node 1 has made meanwhile.
let_go() {
	WANTED=$(node_says 1 applied)
	poll has_applied
	rv=$?
	rm "$SLOWREPLY.held"
	wait "$looks"
	return "$rv"
}

# late LENGTH: with the directory in memory, so that it is the key's answer.
late() {
	limit stat "$M2/late" >/dev/null && poll is_kept "$M2/late" || return 1
	# With the access time: that is what reading makes uncertain.
	hold_back "$1" stat -c '%s %X' "$M2/late/key" || return 1
	in_shell sh 'echo and more >>"$1/late/key"' "$M1"
	let_go || return 1
	size=$(stat -c %s "$M1/late/key")
	echo "then: $(cat "$WORK/late"), now: $size"
	poll shows %s "$M2/late/key" "$size"
}

if [ -z "$SANITIZER" ]; then
	check "a directory" limit mkdir "$M1/late"
	check "a key" in_shell sh 'echo value >"$1/late/key"' "$M1"
	check "a late answer to the first LOOKUP" late "$LOOKUP_LEN"
	for _ in 1 2 3; do
		check "a value is read" limit cat "$M2/late/key"
		check "a late answer to GETATTR" late "$GETATTR_LEN"
	done
	late_name() {
		limit stat "$M2/late" >/dev/null || return 1
		poll is_kept "$M2/late" || return 1
		hold_back "$LOOKUP_LEN" stat "$M2/late/name" || return 1
		limit mv "$M1/late/other" "$M1/late/name"
		let_go || return 1
		poll shows %i "$M2/late/name" "$(stat -c %i "$M1/late/name")"
	}
	check "a name and another" limit touch "$M1/late/name" "$M1/late/other"
	check "a late answer about what was renamed over" late_name
fi

check "the nodes stop" stop_cluster
finish
