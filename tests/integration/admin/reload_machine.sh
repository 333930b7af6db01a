#!/bin/sh
#
# Tests reloads on a machine that has changed since the node started: its host
# name, its log file, its free space, the places of its files, and its token.
#
# Usage: reload_machine.sh [RELEASE]    the keepers are of this release

# shellcheck disable=SC2016 # The inner shells expand their scripts.
. "$(dirname "$0")/../lib/lib.sh"
need_fuse
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/release_lib.sh"
. "$(dirname "$0")/../lib/keeper_lib.sh"

[ "$(id -u)" = 0 ] || skip_all "a UTS namespace needs root"
FIRST=$BUILT
if [ $# = 1 ]; then
	select_release "$1"
	must "the release is built" build_release
	FIRST=$OLD
fi
CONF=$WORK/conf
DISK=$WORK/disk
DATA=$DISK/data

# Starts a node without --name, and with its own host name and disk.
start() {
	mkdir "$DISK" && mount -t tmpfs -o size=256m,nr_inodes=1000 tmpfs "$DISK" &&
		track_mount "$DISK" && install_program "$FIRST" && : >"$CONF" || return 1
	unshare --uts "$PROGRAM" -f --keep-mount --bootstrap --config "$CONF" \
		--data-dir "$DATA" --listen "$(address_of 4)" --disk-reserve 16M \
		--request-timeout 60s -o cache=600,inotify "$MNT/" 2>>"$NODE_LOG" &
	NODE_PID=$!
	track_pid "$NODE_PID"
	wait_for_state leader && install_program "$BUILT" &&
		in_shell sh 'echo value >"$1/key"' "$MNT"
}
serves() {
	holds "$MNT/key" value
}
recovers() {
	crash_daemon && serves
}
is_refused() {
	exits_with 2 "$1" reload "$NODE_PID" && serves
}
rename_host() {
	nsenter --uts --target "$NODE_PID" \
		python3 -c 'import socket, sys; socket.sethostname(sys.argv[1])' "$1"
}

must "a node starts" start

# ---- Files in its own mount, and a full disk ------------------------------------

limit touch "$MNT/conf"
ln -sf "$MNT/conf" "$CONF"
check "a configuration in the mount is refused" is_refused "$MNT/conf from its own mount"
rm "$CONF" && : >"$CONF"

check "the disk fills up" poll fill_disk_leaving 1
check "a reload is refused" is_refused "the disk is full"
rm "$DISK/else"
mkdir "$DISK/many"
seq -f "$DISK/many/%g" $(($(stat -f -c %d "$DISK") - 8)) | xargs touch
check "a reload with too few free inodes is refused" is_refused "the disk is full"
rm -r "$DISK/many"

# ---- The host name --------------------------------------------------------------

check "the host is renamed" rename_host second
check "the node reloads" reload "$NODE_PID"
check "it has the new name" is second status_of name
check "the host is renamed again" rename_host third
check "the mount survives a crash" recovers
check "the host gets an unusable name" rename_host "(none)"
check "the node still reloads" reload "$NODE_PID"
check "the mount survives a crash under an unusable host name" recovers
check "it has kept its name" is third status_of name

# ---- Links that lead through the mount ------------------------------------------

check "the mount has a link to the outside" poll limit ln -s "$WORK" "$MNT/out"
echo "log-file = $MNT/out/first.log" >"$CONF"
check "a setting that uses it is refused" is_refused "from its own mount"
: >"$CONF"
ln -s "$BUILT" "$WORK/built"
install_program "$MNT/out/built"
check "a program in the node's own mount is refused" is_refused "from its own mount"
install_program "$BUILT"

# ---- The keeper's log -----------------------------------------------------------

logs_crash_to() {
	mark_log
	reload "$NODE_PID" && recovers && poll eval "$1 | grep ' restarting '"
}
if [ $# = 0 ]; then
	echo "log-file = $WORK/first.log" >"$CONF"
	check "the keeper uses a new log file" logs_crash_to 'cat "$WORK/first.log"'
	mv "$WORK/first.log" "$WORK/rotated.log"
	check "it follows a rotation" logs_crash_to 'cat "$WORK/first.log"'
	check "it has closed the old file" is "" find "/proc/$NODE_PID/fd" -lname '*rotated*'
	: >"$CONF"
	check "it returns to stderr" logs_crash_to new_log
fi
check "the node stops" stop_node

# ---- The token ------------------------------------------------------------------

# configure I TOKEN [LINE...]
configure() {
	file=$WORK/n$1.conf token=$WORK/n$1.$2
	(umask 077 && echo "this-is-the-$2-token" >"$token")
	shift 2
	printf '%s\n' "cluster-token-file = $token" "$@" >"$file"
}
start_with_witness() {
	for i in 1 2 3; do
		configure "$i" right "request-timeout = 30s" "election-timeout = 3s"
	done
	NODE_OPTIONS=--keep-mount
	install_program "$FIRST"
	launch_node 1 --config "$WORK/n1.conf" --bootstrap && node_becomes 1 leader &&
		launch_node 2 --config "$WORK/n2.conf" --join "$(address_of 1)" &&
		node_serves 2 || return 1
	"$PROGRAM" -f --keep-mount --witness --config "$WORK/n3.conf" --name n3 \
		--data-dir "$WORK/d3" --listen "$(address_of 3)" \
		--join "$(address_of 1)" 2>"$WORK/n3.log" &
	echo "$!" >"$WORK/n3.pid"
	track_pid "$!"
	poll is_connected 1 3 && poll is_connected 2 3 && install_program "$BUILT"
}
# is_cut_off I
is_cut_off() {
	configure "$1" "wrong$1" "request-timeout = $WAIT" "election-timeout = 300ms"
	exits_with 1 "has not regained the quorum" reload "$(pid_of "$1")"
}
is_interrupted() {
	configure "$1" "wrong$1" "request-timeout = 60s" "log-file = $WORK/last.log"
	(poll grep -qs " starting " "$WORK/last.log" && kill "$(pid_of "$1")") &
	exits_with 1 "stop" reload "$(pid_of "$1")"
}
WAIT=$((2 * TIME_FACTOR))s

must "two nodes and a witness start" start_with_witness
check "the leader reloads" reload "$(pid_of 1)"
check "it has a quorum by then" limit grep "^quorum: yes" "$WORK/m1/.status"
check "the witness reloads" reload "$(pid_of 3)"
check "it does not warn of its connections" \
	is "" sed -n '/ reloading /,$ { /connection-refused/p }' "$WORK/n3.log"
check "a wrong token fails the reload" is_cut_off 2
check "a wrong token fails the next reload too" is_cut_off 2
all_fail() {
	configure 2 wrong2 "request-timeout = 20s" "election-timeout = 300ms"
	is "1 1 1 1 1" timeout 300 sh -c 'for i in 1 2 3 4 5; do
		{ "$1" reload "$2" >&2; echo "$?"; } &
	done | xargs' sh "$HUFFCTL" "$(pid_of 2)"
}
[ $# = 0 ] || check "a wrong token fails reloads that wait for each other" all_fail
check "the mount goes on" limit ls "$WORK/m2/.stale"
cat "$WORK/n2.right" >"$WORK/n2.wrong2"
check "the right token brings the node back" poll is_connected 2 3
check "a wrong token fails the witness's reload" is_cut_off 3
check "a wrong token fails the witness's next reload too" is_cut_off 3
check "a stop during the wait is reported as such" is_interrupted 3
check "the other node has its quorum" poll limit grep "^quorum: yes" "$WORK/m2/.status"
kill "$(pid_of 1)"
check "it loses that for another reason" poll limit grep "^quorum: no" "$WORK/m2/.status"
wait "$(pid_of 1)" "$(pid_of 3)"
rm "$WORK/n1.pid" "$WORK/n3.pid"
check "its reload then succeeds" reload "$(pid_of 2)"
check "no keeper has given up" not grep -E 'mount-released|restarting' "$WORK"/n?.log
check "the nodes stop" stop_cluster

finish
