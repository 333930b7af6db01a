#!/bin/sh
#
# Checks that a command which names a stopped node never acts on a running one.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/setup_lib.sh"

need_fuse
[ "$(id -u)" = 0 ] || skip_all "a private /etc needs root"
findmnt -rn -t fuse.huffleraft -o TARGET | while read -r inherited; do
	umount -l "$inherited"
done
ETC=$WORK/etc/huffleraft
KV=$(mount_of 1)
WEB=$(mount_of 2)
WEB_CONF=/etc/huffleraft/web.conf

# ctl_in DIRECTORY ARGUMENT...: runs huffctl with the configurations in $ETC.
ctl_in() {
	# shellcheck disable=SC2016 # The inner shell expands its script.
	limit unshare --mount sh -c 'mount --bind "$0" /etc && cd "$1" && shift &&
		exec "$HUFFCTL" "$@"' "$WORK/etc" "$@" </dev/null
}

# Node 1 is the machine's default node, and node 2 is stopped.
set_up_both() {
	mkdir -p "$ETC" && init_node 1 && init_node 2 && stop_daemon "$WORK/n2/node.data" &&
		mv "$WORK/n1/node.conf" "$ETC/huffleraft.conf" &&
		mv "$WORK/n2/node.conf" "$ETC/web.conf" &&
		sed "s,$WEB,$KV," "$ETC/web.conf" >"$WORK/taken"
}

# leave_refuses TEXT OPTION...
leave_refuses() {
	advice=$1
	shift
	exits_with 2 "$advice" ctl_in / leave --yes --force "$@" &&
		limit ls "$KV/.status" "$ETC/huffleraft.conf" "$WORK/n2/node.data/vote"
}

must "two nodes are set up" set_up_both

for command in status config reload; do
	check "$command --config ignores another node on that mount point" \
		exits_with 2 "does not describe" ctl_in / "$command" --config "$WORK/taken"
done
for command in status doctor reload; do
	check "$command refuses a --config and --mount of different nodes" \
		exits_with 2 "does not describe" ctl_in / "$command" --config "$WEB_CONF" --mount "$KV"
done
check "status accepts a --config and --mount of one node" \
	ctl_in / status --config "$ETC/huffleraft.conf" --mount "$KV"
echo "witness = true" >"$WORK/witness"
check "reload does not take the default node for a witness" \
	exits_with 2 "names no data directory" ctl_in / reload --config "$WORK/witness"
cp "$WORK/witness" "$WORK/etc/huffleraft.conf"
check "a huffleraft.conf in another directory does not stand for the default node" \
	exits_with 2 "names no data directory" ctl_in / reload --config /etc/huffleraft.conf

check "put refuses in a stopped node's mount point" exits_with 1 "not mounted" ctl_in "$WEB" put key
check "log refuses in a stopped node's mount point" exits_with 1 "not mounted" ctl_in "$WEB" log
check "put refuses a relative path into that mount point" \
	exits_with 1 "not mounted" ctl_in "$WORK/n2" put node.mount/key
check "put works there with --mount" ctl_in "$WEB" put key --mount "$KV"

check "leave --mount names the stopped node's file" leave_refuses "$WEB_CONF" --mount "$WEB"
check "leave refuses a mistyped --mount" leave_refuses "does not use" --mount "$WORK/typo"
check "leave --data-dir names the stopped node's file" \
	leave_refuses "--config $WEB_CONF" --data-dir "$WORK/n2/node.data"
mv "$ETC/web.conf" "$WORK/n2"
check "leave refuses the directories of a node that is configured elsewhere" \
	leave_refuses "does not use" --mount "$WEB" --data-dir "$WORK/n2/node.data"
mv "$WORK/n2/web.conf" "$ETC"
echo mistake >>"$ETC/huffleraft.conf"
check "leave asks for --config along with --data-dir" leave_refuses "with --config and --data-dir"
sed -i /^mistake/d "$ETC/huffleraft.conf"
check "the stopped node leaves with --config" ctl_in / leave --yes --force --config "$WEB_CONF"
check "the running node leaves with --mount" ctl_in / leave --yes --force --mount "$KV"
check "both have deleted their data" is "" find "$WORK" -name identity

finish
