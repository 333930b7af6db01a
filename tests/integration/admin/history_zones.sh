#!/bin/sh
#
# Checks that a time from huffctl names the same tree in .rev, whatever the time zones
# of huffctl and the daemon. Node 1 has the machine's zone, and node 2 one of its own. Node 3
# has none, as in the container image.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse
[ "$(id -u)" = 0 ] || skip_all "only root can hide /etc/localtime"
[ -e /etc/localtime ] || skip_all "this machine has no time zone"
unset TZ
TIME='[0-9]{4}-[0-9-]{5}T[0-9:]{8}([+-][0-9]{4})?'

mkdir "$WORK/etc"
cp /etc/passwd /etc/group "$WORK/etc"
cat >"$WORK/without_zone" <<END
#!/bin/sh
# The mount of the daemon must stay visible, so only /etc becomes private.
exec unshare --mount --propagation unchanged sh -c \\
	'mount --make-private / && mount --bind "$WORK/etc" /etc && exec "\$@"' sh "\$@"
END
chmod +x "$WORK/without_zone"

prefix_of() {
	case $1 in
	2) echo env TZ=XYZ+3:10 ;;
	3) echo "$WORK/without_zone" ;;
	esac
}

# printed_time I ZONE COMMAND ARGUMENT...: prints the first time in the output of huffctl
# for node I. An empty zone stands for the machine's.
printed_time() {
	mount=$WORK/m$1 zone=$2
	shift 2
	limit env -C "$mount" ${zone:+"TZ=$zone"} "$HUFFCTL" "$@" --mount "$mount" >"$WORK/printed" 2>&1 &&
		grep -Eo "$TIME" "$WORK/printed" | head -n 1 | grep .
}

# names_old_tree I ZONE COMMAND ARGUMENT...: that time is the start of the second in which
# the key changed.
names_old_tree() {
	time=$(printed_time "$@") && echo "$time" && holds "$WORK/m$1/.rev/$time/key" old
}

has_passed() {
	[ "$(date +%s)" -gt "$1" ]
}

must "a directory for the mounts exists" limit mount --bind "$WORK" "$WORK"
track_mount "$WORK"
must "mounts in it reach other namespaces" limit mount --make-shared "$WORK"
must "three nodes start" start_cluster 3
must "a key is written" limit "$HUFFCTL" put "$WORK/m1/key" old
must "the next second begins" poll has_passed "$(date +%s)"
must "the key is changed" limit "$HUFFCTL" put "$WORK/m1/key" new
changed=$(limit cat "$WORK/m1/.revision")
local_time=$(date -d "@$(limit stat -c %Y "$WORK/m1/key")" +%FT%T)
must "the key is changed again" limit "$HUFFCTL" put "$WORK/m1/key" newer

for i in 1 2 3; do
	for zone in "" XYZ-5:20 XYZ+3:10; do
		check "a time of log in the zone \"$zone\" names its tree on node $i" \
			names_old_tree "$i" "$zone" log --until "$changed" key
	done
done
check "a time of revert names its tree" names_old_tree 2 XYZ-5:20 revert --dry-run --to "$changed" key
check "log prints no offset in the daemon's zone" is "$local_time" printed_time 1 "" log --until "$changed" key
check "a daemon reads a local time in the machine's zone" holds "$WORK/m1/.rev/$local_time/key" old
check "a daemon without a zone refuses a local time" is_absent "$WORK/m3/.rev/$local_time"
check ".error says that the daemon has no zone" limit grep "no time zone; end a time in Z" "$WORK/m3/.error"
check "a daemon without a zone adds the offset to its own times" \
	eval 'status_field 3 history-since | grep "+0000$"'
check "the nodes stop" stop_cluster

finish
