#!/bin/sh
#
# A user who is not root has a directory of his own: mounts it, writes to it,
# and finds it after a crash and a clean end. Root makes itself nobody for that,
# with a /dev/fuse that nobody may use.

if [ "$(id -u)" = 0 ] && [ -z "${AS_USER:-}" ]; then
	home=$(mktemp -d "${TMPDIR:-/tmp}/huffleraft-user-XXXXXX")
	trap 'rm -rf "$home"' EXIT
	trap 'exit 1' INT TERM HUP
	# The tree and the build may be where nobody can look.
	mkdir "$home/lib" "$home/tmp"
	cp "$(dirname "$0")/../lib/lib.sh" "$0" "$home/lib"
	[ -z "${HUFFLERAFT:-}" ] || cp "$HUFFLERAFT" "$home/huffleraft"
	chmod 755 "$home"
	chown 65534:65534 "$home/tmp"
	if mknod -m 666 "$home/fuse" c 10 229 2>/dev/null; then
		chmod 666 "$home/fuse"
		export AS_USER=true
		# shellcheck disable=SC2016 # For the other shell.
		unshare -m sh -c 'mount --bind "$1/fuse" /dev/fuse &&
			exec setpriv --reuid 65534 --regid 65534 --clear-groups \
				env HOME="$1/tmp" TMPDIR="$1/tmp" \
				HUFFLERAFT="$1/huffleraft" \
				sh "$1/lib/$(basename "$2")"' sh "$home" "$0"
		exit
	fi
fi

# shellcheck source=tests/integration/lib/lib.sh
. "$(dirname "$0")/../lib/lib.sh"

need_fuse
[ "$(id -u)" != 0 ] || skip_all "cannot be another user than root"

OWNER=$(id -u):$(id -g)

write() {
	in_shell sh 'echo "$2" >"$1"' "$1" "$2"
}

owner_of() {
	limit stat -c %u:%g "$1"
}

check "the node starts" start_node
check "the directory is the user's" is "$OWNER" owner_of "$MNT"
check "a key" write "$MNT/key" v1
check "it is the user's" is "$OWNER" owner_of "$MNT/key"
check "a directory" limit mkdir "$MNT/dir"
check "the user may add members: nobody is there" \
	fails_with "Connection refused" limit mkdir "$MNT/.join/127.0.0.1:1"
check "and say who leads" in_shell sh 'echo n1 >"$1"' "$MNT/.leader"
check "kill -9" kill_node
if ! grep -q '^user_allow_other' /etc/fuse.conf; then
	check "fusermount3 refuses an option" refuses 1 "refused" -o allow_other
	check "the directory is covered by a dead mount again" \
		fails_with "Transport endpoint is not connected" limit ls "$MNT"
fi
check "an option for root only" refuses 1 "need root" -o nosymfollow
check "the node replaces its dead mount" start_node
check "there is one mount" is 1 grep -cF " $MNT " /proc/self/mountinfo
check "the log admits the gap" poll grep "mountpoint-uncovered" "$NODE_LOG"
check "the key is there" holds "$MNT/key" v1
check "the mode of the root is changed" limit chmod 700 "$MNT"
check "a restart" restart_node
check "which leaves it so" is 700 limit stat -c %a "$MNT"
check "the key is there" holds "$MNT/key" v1
check "the user unmounts" limit fusermount3 -u "$MNT"
check "the node has ended" ends_with 0
NODE_PREFIX="prlimit --nproc=10"
check "too few threads" refuses 1 "threads can be started: raise the limit"

finish
