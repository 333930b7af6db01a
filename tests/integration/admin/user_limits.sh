#!/bin/sh
#
# Checks that users who take all they can get are refused, while a daemon with
# the least memory that it accepts goes on serving root and other users.
#
# Usage: user_limits.sh [all]
#
# By default one user opens directories. With "all", several users take each
# resource, and keep all of them at the same time.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse
[ "$(id -u)" = 0 ] || skip_all "only root can change its user"
DIRECTORIES_MAX=16384
if [ -z "$SANITIZER" ]; then
	NODE_PREFIX="prlimit --data=$((512 << 20))"
	DIRECTORIES_MAX=8192
fi
TAKERS=

as_user() {
	uid=$1
	shift
	limit setpriv --reuid "$uid" --regid "$uid" --clear-groups "$@"
}

prepare() {
	chmod 711 "$WORK" && in_shell sh 'cd "$1" && chmod 755 . && umask 022 &&
		mkdir files names && mkdir -m 1777 public &&
		for i in $(seq 0 299); do echo value >"files/$i"; done' "$MNT"
}

has_result() {
	[ -s "$WORK/taken" ] || has_ended "$taker"
}

# take RESOURCE ERRNO UID...: expects the users to be refused with that error.
take() {
	resource=$1
	error=$2
	shift 2
	: >"$WORK/taken"
	python3 "$(dirname "$0")/take_all.py" "$resource" "$MNT" "$@" \
		>"$WORK/taken" &
	taker=$!
	TAKERS="$TAKERS $taker"
	track_pid "$taker"
	poll has_result && cat "$WORK/taken" &&
		is $# grep -c " $error\$" "$WORK/taken"
}

give_back() {
	for taker in $TAKERS; do
		kill -KILL "-$taker" && untrack_pid "$taker" || return 1
	done
	TAKERS=
}

has_reason() {
	as_user "$1" cat "$MNT/.error" | tee /dev/stderr | grep -qF "$2"
}

serves() {
	as_user "$1" sh -c 'cd "$0" && ls files >/dev/null && cat .status files/0 &&
		flock "public/$1" cp files/0 "public/$1"' "$MNT" "$1"
}

must "a node starts" start_node -o allow_other
must "files are created" prepare
check "a user's open directories are limited" take directories ENFILE 1001
check "the limit is the documented one" \
	holds "$WORK/taken" "1001 $DIRECTORIES_MAX ENFILE"
check ".error explains it" has_reason 1001 "too many files and directories open"
check "root is served" serves 0
check "another user is served" serves 1002
check "the directories are closed" give_back
check "the user is served again" poll serves 1001
[ "${1:-}" = all ] || finish

WAIT_LIMIT=$((3 * WAIT_LIMIT))
check "a directory gets long names" in_shell sh 'cd "$1/names" &&
	seq -f %0250.0f 300 | xargs touch' "$MNT"
check "a user's locks are limited" take locks ENOLCK 1001
check ".error explains it" has_reason 1001 "this user has too many locks"
check "another user is served" serves 1002
check "doctor names the user" fails_with "warning +locks .* user 1001 " \
	limit "$HUFFCTL" doctor --mount "$MNT"
check "several users' locks are limited" take locks ENOLCK 1002 1003 1004 1005
check "open files are limited" take files ENFILE 1001
check "listings are limited" take listings ENFILE 1002
check "new files are limited" take creates ENFILE 1003 1004 1005
check "control files are limited" take control ENFILE 1001 1002 1003
check ".revision is limited" take revisions ENFILE 1004 1005
check "writes in progress are limited" take writes ENOBUFS 1006 1007 1008
check "root is served" poll serves 0
check "another user is served" serves 1009
echo "# $(grep -E '^Vm(Data|HWM)' "/proc/$NODE_PID/status" | xargs)"
check "everything is released" give_back
check "the user is served again" poll serves 1001

check "the large files are removed" in_shell sh 'rm "$1"/public/w*' "$MNT"
check "the node restarts with a quota" \
	restart_node -o allow_other --quota-bytes 500M
check "a user cannot fill the disk with removed files" \
	fails_with "No space left" as_user 1001 bash -c 'for i in 1 2 3 4 5 6; do
		exec {fd}>"$0" && truncate -s 400M "$0" && rm "$0" || exit
	done' "$MNT/public/removed"
check ".error explains it" has_reason 1001 "removed files that are still open"

finish
