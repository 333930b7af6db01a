#!/bin/sh
#
# Tests -o cache=SECONDS on three nodes. The kernel answers from its cache, and
# a remote change soon invalidates the cached entry, even if a stale reply
# reaches the kernel after the change.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/cache_lib.sh"

LOOKUP_LEN=144 GETATTR_LEN=120 # The sizes of these replies in bytes.
SLOWREPLY=$WORK/slowreply
export SLOWREPLY
[ -n "$SANITIZER" ] || NODE_PRELOAD=$TOOLS/slowreply.so

# follows TEXT FORMAT PATH VALUE COMMAND...: caches PATH on node 2, runs the
# command on node 1, and waits until node 2 shows the new attribute.
follows() {
	text=$1 format=$2 path=$3 expected=$4
	shift 4
	check "$text: node 2 caches it" load_into_cache "$M2/$path"
	check "$text: node 1 changes it" "$@"
	check "$text: node 2 sees the change" \
		poll shows "$format" "$M2/$path" "$expected"
}

# ---- Remote changes ---------------------------------------------------

# inotify's helper would invalidate names too, and its reply could be the one that is held.
NODE_OPTIONS="$NODE_OPTIONS --inotify=false"
start_caching_cluster
must "directories are created" limit mkdir -p "$M1/d/e"
check "a key is written" in_shell sh 'echo value >"$1/d/key"' "$M1"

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

check "rm: node 2 caches it" load_into_cache "$M2/d/key"
check "rm" limit rm "$M1/d/key"
check "rm: it is gone" poll gone d/key
check "it is created again" limit touch "$M1/d/key"
check "it is visible at once, because absence is not cached" \
	limit test -e "$M2/d/key"
check "a directory is cached" load_into_cache "$M2/d/e"
check "it is moved" limit mv "$M1/d/e" "$M1/e2"
check "the old name is gone" poll gone d/e
check "the new name exists" limit test -d "$M2/e2"
check "the new name is cached" load_into_cache "$M2/e2"
check "it is moved with its contents" in_shell sh \
	'touch "$1/e2/x" && mv "$1/e2" "$1/d/e"' "$M1"
check "the old path is gone" poll gone e2/x
check "the new path exists" limit test -f "$M2/d/e/x"

exec 5<"$M2/d/key"
check "an open file is cached" load_into_cache "$M2/d/key"
check "it is made longer" in_shell sh 'echo 12345 >>"$1/d/key"' "$M1"
check "fstat shows the new size" poll descriptor_shows 6
check "it is removed" limit rm "$M1/d/key"
links_shown() {
	[ "$(limit stat -L -c %h "/proc/$$/fd/5")" = "$1" ]
}
check "fstat shows no links" poll links_shown 0
exec 5<&-

# Node 2 renames a cached name that node 1 has just replaced.
check "two files are created" \
	in_shell sh 'echo 1 >"$1/x" && echo 22 >"$1/y"' "$M1"
check "the first is cached" load_into_cache "$M2/x"
check "the second is cached" load_into_cache "$M2/y"
check "both nodes rename them" in_shell sh \
	'mv "$1/y" "$1/x" && mv "$2/x" "$2/z"' "$M1" "$M2"
check "the new name has the second file" poll shows %s "$M2/z" 3
check "the old name is gone" poll gone x

check "changes are seen within a second" \
	limit python3 "$COHERENT" delay "$M1" "$M2" 1000
sed 's/^/# /' "$OUTPUT"
check "the leader sees a follower's changes within a second" \
	limit python3 "$COHERENT" delay "$M2/d" "$M1/d" 1000
sed 's/^/# /' "$OUTPUT"

# ---- Removal of cached directories ------------------------------------

# removes CASE HOW ARGUMENT...: runs a case of stale_directory.py.
removes() {
	kind=$1
	shift
	limit mkdir "$M1/$COUNT" && limit python3 "$(dirname "$0")/../lib/stale_directory.py" \
		"$kind" "$M2/$COUNT" "$M1/$COUNT" "$@"
}
check "a moved directory survives rmdir of its old name" \
	removes stopped rmdir "$(pid_of 2)"
if [ -z "$SANITIZER" ]; then
	check "it survives if its new name was cached first" \
		removes late rmdir "$SLOWREPLY" "$INVALIDATION_LIMIT"
	check "it survives a rename over its old name" \
		removes late rename "$SLOWREPLY" "$INVALIDATION_LIMIT"
fi

# ---- Late replies -----------------------------------------------------

# slowreply.so holds back a reply of node 2 while node 1 changes the key.
reply_is_held() {
	[ -e "$SLOWREPLY.held" ]
}

has_applied() {
	[ "$(status_field 2 applied)" -ge "$WANTED" ]
}

# hold_back LENGTH COMMAND...: starts the command and waits until a reply of
# that length is held.
hold_back() {
	echo "$1" >"$SLOWREPLY"
	shift
	limit "$@" >"$WORK/late" &
	reader=$!
	poll reply_is_held || {
		rm -f "$SLOWREPLY"
		return 1
	}
}

# Releases the reply once node 2 has applied node 1's changes.
release_reply() {
	WANTED=$(status_field 1 applied)
	poll has_applied
	rv=$?
	rm "$SLOWREPLY.held"
	wait "$reader"
	return "$rv"
}

# late LENGTH: delays a reply about the key across a change. The directory is
# cached first, so that the held reply is the key's.
late() {
	limit stat "$M2/late" >/dev/null &&
		poll is_cached "$M2/late" || return 1
	# Ask for atime, which a read invalidates, to force a request.
	hold_back "$1" stat -c '%s %X' "$M2/late/key" || return 1
	in_shell sh 'echo and more >>"$1/late/key"' "$M1" || fail_at_finish "the append has failed"
	release_reply || return 1
	size=$(stat -c %s "$M1/late/key")
	echo "then: $(cat "$WORK/late"), now: $size"
	poll shows %s "$M2/late/key" "$size"
}

if [ -z "$SANITIZER" ]; then
	must "a directory is created" limit mkdir "$M1/late"
	check "a key is written" in_shell sh 'echo value >"$1/late/key"' "$M1"
	check "a late reply to the first LOOKUP" late "$LOOKUP_LEN"
	for _ in 1 2 3; do
		check "a value is read" limit cat "$M2/late/key"
		check "a late reply to GETATTR" late "$GETATTR_LEN"
	done
	late_name() {
		limit stat "$M2/late" >/dev/null || return 1
		poll is_cached "$M2/late" || return 1
		hold_back "$LOOKUP_LEN" stat "$M2/late/name" || return 1
		limit mv "$M1/late/other" "$M1/late/name"
		release_reply || return 1
		poll shows %i "$M2/late/name" "$(stat -c %i "$M1/late/name")"
	}
	check "two files are created" \
		limit touch "$M1/late/name" "$M1/late/other"
	check "a late LOOKUP reply for a name that was replaced" late_name
	# The file still exists, so only the helper can correct this name.
	late_rename() {
		limit touch "$M1/late/old" && load_into_cache "$M2/late" &&
			hold_back "$LOOKUP_LEN" stat "$M2/late/old" || return 1
		limit mv "$M1/late/old" "$M1/late/new"
		release_reply && poll gone late/old
	}
	check "a late LOOKUP reply for a name that was renamed" late_rename
fi

check "the nodes stop" stop_cluster
finish
