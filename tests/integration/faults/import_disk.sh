#!/bin/sh
#
# Checks that neither an import nor its temporary copy fills the node's disk.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/history_lib.sh"
. "$(dirname "$0")/../lib/import_lib.sh"

need_fuse
[ "$(id -u)" = 0 ] || skip_all "only root can mount a small file system"
DISK=$WORK/d1
S=$WORK/source
D=$WORK/m1/dir

# leave_free MEBIBYTES
leave_free() {
	mount -o "remount,size=$(($(df --output=used -B1M "$DISK" | tail -n 1) + $1))m" "$DISK"
}

import_archive() {
	tar c --sparse -C "$S" . | import "$@" - "$D"
}

# both_refused TEXT, both_accepted, both_pass: for the directory and for its archive.
both_refused() {
	refused 1 "$1" import --dry-run "$S" "$D" && refused 1 "$1" import_archive
}
both_accepted() {
	import --dry-run "$S" "$D" && import_archive --dry-run
}
both_pass() {
	import --delete "$S" "$D" && import_archive --delete
}

# elsewhere COMMAND...: runs it with TMPDIR on another file system, once the node
# has measured its free space.
elsewhere() {
	poll knows_free_space || return
	TMPDIR=$WORK
	"$@"
	set -- $?
	TMPDIR=$DISK/tmp
	return "$1"
}
knows_free_space() {
	limit grep "^free-bytes: $(($(df --output=avail -B1 "$DISK" | tail -n 1)))\b" "$MNT/.status"
}

# free_as_advised: enlarges the disk by what the last refusal has asked for.
free_as_advised() {
	advised=$(sed -n 's/.*; free \([0-9]*\) MiB on its disk.*/\1/p' "$WORK/captured")
	[ -n "$advised" ] && mount -o "remount,size=$(($(df --output=size -B1M "$DISK" | tail -n 1) + advised))m" "$DISK"
}

mkdir "$DISK" "$S"
mount -t tmpfs -o size=2g,mode=700 tmpfs "$DISK" && track_mount "$DISK"
must "a node starts" start_cluster 1 --disk-reserve 32M
select_node 1
mkdir "$DISK/tmp"
export TMPDIR="$DISK/tmp"

head -c 40M /dev/zero >"$S/large"
must "the node has reserved its space" poll has_ballast
must "the disk has little room" leave_free 100
check "a copy that would take the node's space is refused" both_refused "set TMPDIR"
check "contents that do not fit are refused with any TMPDIR" elsewhere both_refused "to store the new contents"
check "the refused imports change nothing" is "" limit ls "$MNT"
check "an unfinished copy gives only a lower bound of the space to free" both_refused "free at least"
check "the refusal of contents that do not fit names cp" elsewhere exits_with 1 "use cp" import --dry-run "$S" "$D"
check "the contents fit once the advised space is free" eval 'free_as_advised && elsewhere both_accepted'
must "the disk has room for the copy and the contents, but not for the Raft log" leave_free 180
check "a copy that leaves no room to store its contents is refused" both_refused "set TMPDIR"
check "a copy on another file system is not refused" elsewhere import --dry-run "$S" "$D"
check "the refusal of a copy names cp" exits_with 1 "use cp" import --dry-run "$S" "$D"
check "the copy fits once the advised space is free" eval 'free_as_advised && both_accepted'
must "the disk has room for the whole import" leave_free 260
check "a copy that leaves room to store its contents passes" import --dry-run "$S" "$D"
must "the disk has little room again" leave_free 100
must "the quota is lowered" ctl_here config set quota-bytes 35M
check "a source above the quota is refused before its copy" both_refused --quota-bytes
must "the limit on a file is lowered" ctl_here config set max-value-bytes 30M
check "a file above the limit is refused before its copy" both_refused --max-value-bytes

: >"$S/large" && truncate -s 30M "$S/large" && ln "$S/large" "$S/link" && echo 1 >"$S/small"
check "holes need no room, and hard links count once" both_pass
check "a member of an archive that is repeated counts once" \
	eval '{ tar cS -C "$S" large && tar cS -C "$S" large; } | import --dry-run - "$D"'
must "both limits are lowered below the tree" \
	eval 'ctl_here config set max-value-bytes 1M && ctl_here config set quota-bytes 2M'
check "an unchanged file above the limits passes" both_pass

rm "$S/large" "$S/link"
must "the disk is nearly full" poll eval 'leave_free 20 && not has_ballast'
check "a small import frees a nearly full disk" eval 'both_pass && is small limit ls "$D"'

must "the disk has room" leave_free 2000
must "the node has reserved its space again" poll has_ballast
must "the limits are raised" eval 'ctl_here config set quota-bytes 2G && ctl_here config set max-value-bytes 1G'
head -c 24M /dev/zero >"$S/large"
must "a large file is imported" poll import "$S" "$D"
must "the disk has room for little more than a copy" leave_free 170
check "unchanged contents need room only for their copy" both_pass
must "the disk has no room for a copy" leave_free 80
check "unchanged contents need no room if their copy is elsewhere" elsewhere both_pass
truncate -s 100M "$S/sparse"
check "holes beside unchanged contents need no room" elsewhere both_accepted
rm "$S/sparse"
must "the disk has little more than its reserve" leave_free 50
head -c 4M /dev/zero >"$S/new"
check "a small import is not refused" elsewhere both_accepted
echo >>"$S/new"
check "one more byte is refused" elsewhere both_refused "to store the new contents"

must "the disk has room for an import" leave_free 400
mkdir "$S/a" && (cd "$S/a" && seq 200 | xargs touch)
head -c 60M /dev/zero >"$S/new"
check "an import whose second copy is refused says that it is incomplete" exits_with 1 "is incomplete" \
	meanwhile 2 "rm -r a && mkdir a && fallocate -l 260M '$DISK/other'" import "$S" "$D"
limit rm -r "$DISK/other" "$D/a"
check "an import that plans again midway does not ask for its room again" \
	meanwhile 2 "rm -r a && mkdir a && fallocate -l 150M '$DISK/other'" import "$S" "$D"
rm -r "$DISK/other" "$S/a" "$S/new"

BEFORE=$(limit cat "$MNT/.revision")
must "a large file is removed" limit rm "$D/new"
must "the disk has too little room to import it" leave_free 200
check "a revert is not refused" elsewhere limit "$HUFFCTL" revert --dry-run --to "$BEFORE" "$D"

# A history above its automatic limit.
must "the disk has room again" leave_free 2000
for i in $(seq 16); do
	must "a file is written" poll limit dd if=/dev/urandom of="$D/$i" bs=1M count=20
done
BEFORE=$(limit cat "$MNT/.revision")
must "the files are removed" limit rm -r "$D"
must "the history takes them" poll not history_at_most $((300 << 20))
must "a third of the disk is free" fallocate -l "$(($(df --output=avail -B1M "$DISK" | tail -n 1) - 700))M" "$DISK/other"
head -c 450M /dev/zero >"$S/large"
check "a copy that would cost a large history is refused" both_refused "set TMPDIR"
check "the history keeps all removed files" is 16 in_shell sh 'cksum "$1"/[0-9]* | wc -l' "$MNT/.rev/$BEFORE/dir"

check "the node stops" stop_cluster
finish
