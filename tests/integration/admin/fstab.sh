#!/bin/sh
#
# Tests mounting through mount(8) and fstab(5): the type huffleraft, its options
# and error messages, and umount(8). The test has its own mount namespace, in
# which /sbin/mount.huffleraft is the daemon under test.

if [ -z "${NAMESPACE:-}" ]; then
	export NAMESPACE=none
	if unshare --mount true 2>/dev/null; then
		NAMESPACE=own exec unshare --mount --propagation private \
			"$0" "$@"
	fi
fi

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse
[ "$NAMESPACE" = own ] || skip_all "cannot create a mount namespace"

SBIN=$(readlink -f /sbin)
mkdir "$WORK/sbin"
cp "$HUFFLERAFT" "$WORK/sbin/huffleraft"
ln -s huffleraft "$WORK/sbin/mount.huffleraft"
ln -s huffleraft "$WORK/sbin/mount.fuse.huffleraft"
mount --bind "$WORK/sbin" "$SBIN" || skip_all "$SBIN cannot be covered"
track_mount "$MNT"
unset HUFFLERAFT_CONFIG # The mount options name the file.

CONF=$WORK/kv.conf
FSTAB=$WORK/fstab
BASE="data-dir=$DATA,listen=127.0.0.1:$(free_port 1),log-file=$NODE_LOG"
cat >"$CONF" <<-END
	name = of-the-file
	request-timeout = 30s
END

# Prints the pids of this test's daemons, found by their mount point.
daemon_pid() {
	pgrep -f -- "mount[.a-z]*.huffleraft.* $MNT"
}

# Registers the running daemons for the cleanup.
track_daemons() {
	pid=$(daemon_pid) || return 1
	for one in $pid; do
		track_pid "$one"
	done
}

mounts() {
	limit mount "$@" || return
	track_daemons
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
		poll no_daemon # It reports the error before it exits.
}

write_fstab() {
	echo "kv $MNT huffleraft $1 0 0" >"$FSTAB"
}

# ---- A line of fstab ---------------------------------------------------

write_fstab "_netdev,nofail,x-systemd.automount,noatime,conf=$CONF,bootstrap,$BASE"
check "an fstab line is mounted" mounts -T "$FSTAB" "$MNT"
check "the directory can be used" in_shell sh 'echo v1 >"$1"' "$MNT/key"
check "findmnt shows its source and type" is "kv fuse.huffleraft" \
	findmnt -n -r -o SOURCE,FSTYPE "$MNT"
check "the configuration file's options are used" is of-the-file status_of name
check "there is one daemon" is 1 sh -c 'echo "$1" | wc -w' sh "$(daemon_pid)"
check "mount -a leaves it as it is" limit mount -a -T "$FSTAB"
check "there is one mount" is 1 grep -cF " $MNT " /proc/self/mountinfo
check "umount ends the daemon" unmounts
check "mount -a mounts it" mounts -a -T "$FSTAB"
check "the key is there" holds "$MNT/key" v1
check "umount" unmounts

# ---- mount -t ----------------------------------------------------------

check "mount -t huffleraft" \
	mounts -t huffleraft -o "conf=$CONF,$BASE,name=n1" kv "$MNT"
check "a mount option overrides the file" is n1 status_of name
check "the key is there" holds "$MNT/key" v1
exec 5<"$MNT/key"
check "a busy mount is not unmounted" fails_with "busy" limit umount "$MNT"
check "it still works" holds "$MNT/key" v1
check "umount -l detaches it" limit umount -l "$MNT"
check "it is gone" not is_mounted "$MNT"
check "the open file still works" is v1 limit cat <&5
exec 5<&-
check "the daemon ends after the last file is closed" poll no_daemon
check "mount -v describes the mount" \
	sh -c 'mount -v -t huffleraft -o "$1" kv "$2" |
	grep -F "kv on $2, data in $3"' sh "$BASE" "$MNT" "$DATA"
track_daemons
check "umount" unmounts

check "mount -o ro" mounts -t huffleraft -o "ro,noexec,$BASE" kv "$MNT"
check "the key is there" holds "$MNT/key" v1
check "it is read-only" fails_with "Read-only file system" \
	in_shell bash 'echo v2 >"$1"' "$MNT/key"
check "mountinfo says so" grep -q " $MNT ro,.*noexec" /proc/self/mountinfo
check "mount -o remount,rw" limit mount -o remount,rw "$MNT"
check "it can be written" in_shell sh 'echo v1 >"$1"' "$MNT/key"
exec 5>>"$MNT/key"
check "remount,ro fails while a file is open for writing" \
	exits_with 32 "busy" limit mount -o remount,ro "$MNT"
exec 5>&-
made_read_only() {
	limit mount -o remount,ro "$MNT"
}
check "mount -o remount,ro" poll made_read_only
check "it cannot be written" fails_with "Read-only file system" \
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
check "the mount has these flags" has_flags ro,nosuid,nodev,noatime,nosymfollow
check "a remount without mount(8)" limit "$HUFFLERAFT" --config /dev/null \
	-o remount,noexec "$MNT"
check "the other flags are kept" \
	has_flags ro,nosuid,nodev,noexec,noatime,nosymfollow
check "mount -o remount,atime,exec" limit mount -o remount,atime,exec "$MNT"
check "both flags are cleared" has_flags ro,nosuid,nodev,relatime,nosymfollow
check "umount" unmounts

unshare --mount sleep "$TEST_TIMEOUT" &
OTHER=$!
track_pid "$OTHER"
has_own_namespace() {
	[ "$(readlink "/proc/$OTHER/ns/mnt")" != "$(readlink /proc/self/ns/mnt)" ]
}
check "another mount namespace" poll has_own_namespace
check "mount -N" mounts -N "$OTHER" -t huffleraft -o "$BASE" kv "$MNT"
check "the mount is in that namespace" holds "/proc/$OTHER/root$MNT/key" v1
check "it is not in this namespace" not is_mounted "$MNT"
check "umount -N" limit umount -N "$OTHER" "$MNT"
check "the daemon ends" poll no_daemon
kill "$OTHER"

check "a remount without a mount is refused" refused 1 "is not mounted there" \
	-t huffleraft -o "remount,ro,$BASE" kv "$MNT"
check "all generic fstab options are accepted" \
	mounts -t huffleraft -o "defaults,auto,user,rw,\
exec,suid,dev,async,nofail,relatime,comment=x,x-a,X-b=c,_netdev,$BASE" kv "$MNT"
grep -F " $MNT " /proc/mounts >"$FSTAB"
check "umount" unmounts
check "the line from /proc/mounts can be mounted" \
	env "HUFFLERAFT_OPTIONS=$BASE" \
	mount -T "$FSTAB" "$MNT"
track_daemons
check "the key is there" holds "$MNT/key" v1
check "umount" unmounts
check "mount -f" limit mount -f -t huffleraft -o "$BASE" kv "$MNT"
check "nothing is mounted" not is_mounted "$MNT"
check "no daemon runs" no_daemon

# ---- Errors ------------------------------------------------------------

check "an unknown option is named" refused 1 "unknown mount option 'sticky'" \
	-t huffleraft -o "$BASE,sticky" kv "$MNT"
check "an unknown option is named with its value" \
	refused 1 "unknown mount option 'data=x'" \
	-t huffleraft -o "$BASE,data=x" kv "$MNT"
check "mount -s ignores unknown options" \
	mounts -s -t huffleraft -o "$BASE,sticky,data=x" kv "$MNT"
check "a second mount of the data directory is refused" \
	exits_with 32 "in use by process" \
	limit mount -t huffleraft -o "data-dir=$DATA" kv "$WORK/sbin"
check "umount" unmounts
check "an invalid value is refused" refused 1 "request-timeout: '5' is not" \
	-t huffleraft -o "$BASE,request-timeout=5" kv "$MNT"
check "a missing configuration file is refused" refused 1 "$WORK/none" \
	-t huffleraft -o "$BASE,conf=$WORK/none" kv "$MNT"
check "a foreign data directory is refused" refused 1 "not a data directory" \
	-t huffleraft -o "data-dir=$WORK/sbin" kv "$MNT"
write_fstab "conf=$CONF,sticky,$BASE"
check "an unknown option in fstab is refused" \
	refused 1 "sticky" -T "$FSTAB" "$MNT"

# ---- A dead mount ------------------------------------------------------

# Make the parent mount shared, as systemd does. Before Linux 6.5, a private
# parent would keep the dead mount.
mount --make-shared "$(findmnt -n -o TARGET -T "$WORK" | tail -n 1)"
write_fstab "conf=$CONF,$BASE"
check "an fstab line is mounted" mounts -T "$FSTAB" "$MNT"
check "the node is killed" kill -KILL "$(daemon_pid)"
is_dead() {
	fails_with "Transport endpoint is not connected" limit ls "$MNT"
}
check "the mount is dead" poll is_dead
check "umount removes it" limit umount "$MNT"
check "the line is mounted again" mounts -T "$FSTAB" "$MNT"
check "the key is there" holds "$MNT/key" v1
exec 5<"$MNT/key"
check "kill -9 with an open file" kill -KILL "$(daemon_pid)"
check "the mount is dead" poll is_dead
check "mount over the dead mount" \
	mounts -t huffleraft -o "conf=$CONF,$BASE" kv "$MNT"
check "the key is there" holds "$MNT/key" v1
check "there is one mount" is 1 grep -cF " $MNT " /proc/self/mountinfo
check "the old descriptor still refers to the dead mount" \
	fails_with "Transport endpoint is not connected" limit cat <&5
exec 5<&-
check "umount" unmounts

# ---- A member of a cluster ---------------------------------------------

must "two other nodes start" start_cluster 2
select_node 3
track_mount "$MNT"
BASE="data-dir=$DATA,listen=$ADDRESS,log-file=$NODE_LOG"
write_fstab "_netdev,conf=$CONF,join=$(address_of 2),$BASE"
for start in first second; do
	check "a value is written on another node" \
		in_shell sh 'echo "$2" >"$1"' "$WORK/m1/key" "$start"
	check "$start mount of a line that joins" mounts -T "$FSTAB" "$MNT"
	check "all three are connected" all_connected 1 2 3
	check "the value is there" holds "$MNT/key" "$start"
	check "umount" unmounts
done
check "the other nodes stop" stop_cluster
finish
