#!/bin/sh
#
# Runs a node as an unprivileged user, who mounts, writes, and finds the data
# again after a crash and after a clean stop. When started as root, the test
# switches to the user nobody and gives it a world-writable /dev/fuse.

. "$(dirname "$0")/../lib/user_lib.sh"
rerun_as_user "$@"

. "$(dirname "$0")/../lib/lib.sh"

need_fuse
[ "$(id -u)" != 0 ] || skip_all "cannot switch to an unprivileged user"

OWNER=$(id -u):$(id -g)

write() {
	in_shell sh 'echo "$2" >"$1"' "$1" "$2"
}

owner_of() {
	limit stat -c %u:%g "$1"
}

# As under AppArmor, fusermount3 is set-user-ID root and yet may not mount.
NODE_PREFIX="setpriv --no-new-privs"
check "a mount that a policy forbids names AppArmor's profile" \
	refuses 1 /etc/apparmor.d/local/fusermount3
NODE_PREFIX=

must "the node starts" start_node
check "the directory is the user's" is "$OWNER" owner_of "$MNT"
check "a key is written" write "$MNT/key" v1
check "it is the user's" is "$OWNER" owner_of "$MNT/key"
check "a directory is created" limit mkdir "$MNT/dir"
check "the user may request a join" \
	fails_with "Connection refused" limit mkdir "$MNT/.join/127.0.0.1:1"
check "the user may transfer leadership" \
	in_shell sh 'echo n1 >"$1"' "$MNT/.leader"
NEXT=$(($(limit cat "$MNT/.revision") + 1))
check "the user may write a transaction" \
	write "$MNT/.txn" '{"put": [{"path": "dir/new", "value": "v"}]}'
check "its file is the user's" is "$OWNER" owner_of "$MNT/dir/new"
check "the user may watch" is "$NEXT create dir/new" in_shell sh \
	'exec 3<>"$1" && echo "from $2" >&3 && head -n 1 <&3' "$MNT/.watch" "$NEXT"
mkdir -p "$WORK/source/read-only"
truncate -s 2M "$WORK/source/read-only/large"
chmod 500 "$WORK/source/read-only"
check "the user may import" limit "$HUFFCTL" import "$WORK/source" "$MNT/tree"
chmod 700 "$WORK/source/read-only"
check "the user imports a large file into a read-only directory" \
	limit diff -r "$WORK/source" "$MNT/tree"
check "an archive of root's files is imported" in_shell sh \
	'tar c --owner 0 --group 0 -C "$1" . | "$HUFFCTL" import - "$2"' \
	"$WORK/source" "$MNT/roots"
check "as the user's" is "$OWNER" owner_of "$MNT/roots/read-only/large"
check "the node is killed" kill_node
if ! grep -q '^user_allow_other' /etc/fuse.conf; then
	check "fusermount3 refuses an option" \
		refuses 1 "needs user_allow_other" -o allow_other
	check "the directory is covered by a dead mount again" \
		fails_with "Transport endpoint is not connected" limit ls "$MNT"
else
	skip "fusermount3 refuses an option" "/etc/fuse.conf has user_allow_other"
fi
check "an option that needs root is refused" \
	refuses 1 "need root" -o nosymfollow
must "the node replaces its dead mount" start_node
check "there is one mount" is 1 grep -cF " $MNT " /proc/self/mountinfo
check "the log reports that the mount point was uncovered" \
	poll grep "mountpoint-uncovered" "$NODE_LOG"
check "the key is there" holds "$MNT/key" v1
check "it is in .stale too" holds "$MNT/.stale/key" v1
check "the user can take a backup" limit cp "$MNT/.snapshot" "$WORK/backup"
check "the mode of the root is changed" limit chmod 700 "$MNT"
check "the node restarts" restart_node
check "the mode has survived" is 700 limit stat -c %a "$MNT"
check "the key is there" holds "$MNT/key" v1
check "the user unmounts" limit fusermount3 -u "$MNT"
check "the node has ended" ends_with 0
NODE_PREFIX="prlimit --nproc=10"
check "too few threads" refuses 1 "threads can be started: raise the limit"

NODE_PREFIX=
rm -r "$DATA"
launch --bootstrap-expect 1 --join "$ADDRESS"
check "--bootstrap-expect creates a cluster" wait_for_state leader
check "its directory is the user's too" poll is "$OWNER" owner_of "$MNT"

finish
