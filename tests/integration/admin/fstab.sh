#!/bin/sh
#
# mount(8) and fstab(5): the type huffleraft, its options, what is said when
# something is wrong, and umount(8). In a mount namespace of its own, where
# /sbin/mount.huffleraft is the daemon under test.

if [ -z "${NAMESPACE:-}" ]; then
	export NAMESPACE=none
	if unshare --mount true 2>/dev/null; then
		NAMESPACE=own exec unshare --mount --propagation private \
			"$0" "$@"
	fi
fi

# shellcheck source=tests/integration/lib/lib.sh
. "$(dirname "$0")/../lib/lib.sh"
# shellcheck source=tests/integration/lib/cluster_lib.sh
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse
[ "$NAMESPACE" = own ] || skip_all "no mount namespace may be made"

SBIN=$(readlink -f /sbin)
mkdir "$WORK/sbin"
cp "$HUFFLERAFT" "$WORK/sbin/huffleraft"
ln -s huffleraft "$WORK/sbin/mount.huffleraft"
ln -s huffleraft "$WORK/sbin/mount.fuse.huffleraft"
mount --bind "$WORK/sbin" "$SBIN" || skip_all "$SBIN cannot be covered"
note_mount "$MNT"
unset HUFFLERAFT_CONFIG # The file that mount options name.

CONF=$WORK/kv.conf
FSTAB=$WORK/fstab
BASE="data-dir=$DATA,listen=127.0.0.1:$(free_port 1),log-file=$NODE_LOG"
cat >"$CONF" <<-END
	name = of-the-file
	request-timeout = 30s
END

# Of this story: no other process has its directory in its arguments so.
daemon_pid() {
	pgrep -f -- "mount[.a-z]*.huffleraft.* $MNT"
}

# Of what was started, for whoever cleans up.
noted() {
	pid=$(daemon_pid) || return 1
	for one in $pid; do
		note_pid "$one"
	done
}

mounts() {
	limit mount "$@" || return
	noted
}

no_daemon() {
	not daemon_pid
}

unmounts() {
	limit umount "$MNT" && poll no_daemon && not is_mounted "$MNT"
}

refused() {
	expected=$1 text=$2
	shift 2
	exits_with "$expected" "$text" limit mount "$@" && not is_mounted "$MNT" &&
		no_daemon
}

line() {
	echo "kv $MNT huffleraft $1 0 0" >"$FSTAB"
}

# ---- A line of fstab ---------------------------------------------------

line "_netdev,nofail,x-systemd.automount,noatime,conf=$CONF,bootstrap,$BASE"
check "mount of a line" mounts -T "$FSTAB" "$MNT"
check "the directory can be used" in_shell sh 'echo v1 >"$1"' "$MNT/key"
check "it is shown as it is called there" is "kv fuse.huffleraft" \
	findmnt -n -r -o SOURCE,FSTYPE "$MNT"
check "the file's options are used" is of-the-file status_of name
check "there is one daemon" is 1 sh -c 'echo "$1" | wc -w' sh "$(daemon_pid)"
check "mount -a leaves it as it is" limit mount -a -T "$FSTAB"
check "there is one mount" is 1 grep -cF " $MNT " /proc/self/mountinfo
check "umount ends the daemon" unmounts
check "mount -a mounts it" mounts -a -T "$FSTAB"
check "the key is there" holds "$MNT/key" v1
check "umount" unmounts

# ---- By hand -----------------------------------------------------------

check "mount -t huffleraft" \
	mounts -t huffleraft -o "conf=$CONF,$BASE,name=n1" kv "$MNT"
check "an option beats the file" is n1 status_of name
check "the key is there" holds "$MNT/key" v1
exec 5<"$MNT/key"
check "what is busy is not unmounted" fails_with "busy" limit umount "$MNT"
check "and goes on" holds "$MNT/key" v1
check "umount -l detaches it" limit umount -l "$MNT"
check "it is gone" not is_mounted "$MNT"
check "the open file is there still" is v1 limit cat <&5
exec 5<&-
check "then the daemon ends" poll no_daemon
check "mount -v says what" sh -c 'mount -v -t huffleraft -o "$1" kv "$2" |
	grep -F "kv on $2, data in $3"' sh "$BASE" "$MNT" "$DATA"
noted
check "umount" unmounts

check "mount -o ro" mounts -t huffleraft -o "ro,noexec,$BASE" kv "$MNT"
check "the key is there" holds "$MNT/key" v1
check "it is read-only" fails_with "Read-only file system" \
	in_shell bash 'echo v2 >"$1"' "$MNT/key"
check "mountinfo says so" grep -q " $MNT ro,.*noexec" /proc/self/mountinfo
check "mount -o remount,rw" limit mount -o remount,rw "$MNT"
check "it can be written" in_shell sh 'echo v1 >"$1"' "$MNT/key"
exec 5>>"$MNT/key"
check "not read-only while somebody writes" \
	exits_with 32 "busy" limit mount -o remount,ro "$MNT"
exec 5>&-
made_read_only() {
	limit mount -o remount,ro "$MNT"
}
check "mount -o remount,ro" poll made_read_only
check "it cannot" fails_with "Read-only file system" \
	in_shell bash 'echo v2 >"$1"' "$MNT/key"
check "mountinfo says so" \
	grep -q " $MNT ro,nosuid,nodev" /proc/self/mountinfo
check "there is one mount" is 1 grep -cF " $MNT " /proc/self/mountinfo
check "there is one daemon" is 1 sh -c 'echo "$1" | wc -w' sh "$(daemon_pid)"
check "umount" unmounts

has_flags() {
	is "$1" findmnt -n -o VFS-OPTIONS "$MNT"
}
check "mount -o nosymfollow, with a comma in quotes" mounts -t huffleraft \
	-o "ro,noatime,nosymfollow,x-note=\"a,b\",$BASE" kv "$MNT"
check "has these flags" has_flags ro,nosuid,nodev,noatime,nosymfollow
check "a remount without mount(8)" limit "$HUFFLERAFT" --config /dev/null \
	-o remount,noexec "$MNT"
check "keeps the other flags" \
	has_flags ro,nosuid,nodev,noexec,noatime,nosymfollow
check "mount -o remount,atime,exec" limit mount -o remount,atime,exec "$MNT"
check "clears both" has_flags ro,nosuid,nodev,relatime,nosymfollow
check "umount" unmounts

unshare --mount sleep "$STORY_LIMIT" &
OTHER=$!
note_pid "$OTHER"
has_own_namespace() {
	[ "$(readlink "/proc/$OTHER/ns/mnt")" != "$(readlink /proc/self/ns/mnt)" ]
}
check "another mount namespace" poll has_own_namespace
check "mount -N" mounts -N "$OTHER" -t huffleraft -o "$BASE" kv "$MNT"
check "mounts there" holds "/proc/$OTHER/root$MNT/key" v1
check "and not here" not is_mounted "$MNT"
check "umount -N" limit umount -N "$OTHER" "$MNT"
check "ends the daemon" poll no_daemon
kill "$OTHER"

check "remount of nothing" refused 1 "is not mounted there" \
	-t huffleraft -o "remount,ro,$BASE" kv "$MNT"
check "all that fstab knows" mounts -t huffleraft -o "defaults,auto,user,rw,\
exec,suid,dev,async,nofail,relatime,comment=x,x-a,X-b=c,_netdev,$BASE" kv "$MNT"
grep -F " $MNT " /proc/mounts >"$FSTAB"
check "umount" unmounts
check "the line of /proc/mounts" env "HUFFLERAFT_OPTIONS=$BASE" \
	mount -T "$FSTAB" "$MNT"
noted
check "the key is there" holds "$MNT/key" v1
check "umount" unmounts
check "mount -f" limit mount -f -t huffleraft -o "$BASE" kv "$MNT"
check "mounts nothing" not is_mounted "$MNT"
check "nobody runs" no_daemon

# ---- What is wrong -----------------------------------------------------

check "an unknown option is named" refused 1 "unknown mount option 'sticky'" \
	-t huffleraft -o "$BASE,sticky" kv "$MNT"
check "with its value" refused 1 "unknown mount option 'data=x'" \
	-t huffleraft -o "$BASE,data=x" kv "$MNT"
check "mount -s leaves it out" \
	mounts -s -t huffleraft -o "$BASE,sticky,data=x" kv "$MNT"
check "another on the same directory" exits_with 32 "in use by process" \
	limit mount -t huffleraft -o "data-dir=$DATA" kv "$WORK/sbin"
check "umount" unmounts
check "a wrong value" refused 1 "request-timeout: '5' is not" \
	-t huffleraft -o "$BASE,request-timeout=5" kv "$MNT"
check "a file that is not there" refused 1 "$WORK/none" \
	-t huffleraft -o "$BASE,conf=$WORK/none" kv "$MNT"
check "a data directory of others" refused 1 "not a data directory" \
	-t huffleraft -o "data-dir=$WORK/sbin" kv "$MNT"
line "conf=$CONF,sticky,$BASE"
check "in a line as well" refused 1 "sticky" -T "$FSTAB" "$MNT"

# ---- A dead mount ------------------------------------------------------

# As under systemd. Before Linux 6.5, a private parent would keep the dead mount.
mount --make-shared "$(findmnt -n -o TARGET -T "$WORK" | tail -n 1)"
line "conf=$CONF,$BASE"
check "mount of a line" mounts -T "$FSTAB" "$MNT"
check "kill -9" kill -KILL "$(daemon_pid)"
dead() {
	fails_with "Transport endpoint is not connected" limit ls "$MNT"
}
check "the mount is dead" poll dead
check "umount takes it away" limit umount "$MNT"
check "mount of the line" mounts -T "$FSTAB" "$MNT"
check "the key is there" holds "$MNT/key" v1
exec 5<"$MNT/key"
check "kill -9 with an open file" kill -KILL "$(daemon_pid)"
check "the mount is dead" poll dead
check "mount over the dead mount" \
	mounts -t huffleraft -o "conf=$CONF,$BASE" kv "$MNT"
check "the key is there" holds "$MNT/key" v1
check "there is one mount" is 1 grep -cF " $MNT " /proc/self/mountinfo
check "the old descriptor is of the old mount" \
	fails_with "Transport endpoint is not connected" limit cat <&5
exec 5<&-
check "umount" unmounts

# ---- One of three ------------------------------------------------------

check "two other nodes" start_cluster 2
select_node 3
note_mount "$MNT"
BASE="data-dir=$DATA,listen=$ADDRESS,log-file=$NODE_LOG"
line "_netdev,conf=$CONF,join=$(address_of 2),$BASE"
for start in first second; do
	check "a value at another node" \
		in_shell sh 'echo "$2" >"$1"' "$WORK/m1/key" "$start"
	check "$start mount of a line that joins" mounts -T "$FSTAB" "$MNT"
	check "it is one of three" all_connected 1 2 3
	check "the value is there" holds "$MNT/key" "$start"
	check "umount" unmounts
done
check "the other nodes stop" stop_cluster
finish
