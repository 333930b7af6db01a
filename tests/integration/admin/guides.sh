#!/bin/sh
#
# Runs the transcripts of some guides as printed, and compares their output. Each
# gets a new cluster of one node on /mnt/kv; the tutorial creates its own.
#
# Usage: guides.sh GUIDE...      GUIDE: a name in docs/, without .md

# shellcheck source=tests/integration/lib/lib.sh
. "$(dirname "$0")/../lib/lib.sh"

need_fuse
[ "$(id -u)" = 0 ] || skip_all "a private /mnt and /etc need root"
[ "$PPID" = 1 ] || skip_all "it changes /mnt and /etc, so it needs isolated.sh"
SOURCE=$(cd "$(dirname "$0")/../../.." && pwd)
PATH=$(dirname "$HUFFCTL"):$PATH:/usr/sbin:/sbin
MNT=/mnt/kv

# The guides add accounts, and mount on /mnt/kv.
make_private() {
	cp -a /etc "$WORK/etc" && mount --bind "$WORK/etc" /etc &&
		mount -t tmpfs -o mode=755 tmpfs /mnt && mkdir "$MNT"
}

follows() {
	(cd "$WORK" && limit env TMPDIR="$WORK" "$SOURCE/tests/integration/lib/transcript.py" \
		"$SOURCE/docs/$1.md")
}

must "the test has its own /mnt and /etc" make_private
for guide; do
	DATA=$WORK/$guide.data
	[ "$guide" = tutorial ] || must "a new node starts" start_node
	check "the transcripts of $guide.md print what it shows" follows "$guide"
	[ "$guide" = tutorial ] || must "the node stops" stop_node
done

finish
