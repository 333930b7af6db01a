#!/bin/sh
#
# Moves a service under huffctl lock among three nodes with the default timeouts,
# and checks that two copies never overlap. Nodes 2 and 3 use leases, the cache
# and inotify.
#
# Usage: moving_service.sh [OPTION...]     for all nodes

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/net_lib.sh"
. "$(dirname "$0")/../lib/background_lib.sh"

need_fuse
need_net 3
NODE_OPTIONS="--insecure --keep-mount $*"
STARTS=$WORK/starts
SEEN=0
: >"$STARTS"

# with_options FUNCTION I
with_options() {
	[ "$2" = 1 ] || set -- "$@" --read-mode lease -o cache=600,inotify
	"$@"
}

start() {
	launch_node 1 --bootstrap && node_becomes 1 leader &&
		with_options join_node 2 && with_options join_node 3 &&
		all_connected 1 2 3 && limit mkdir "$WORK/m1/d"
}

contend() {
	for i in 1 2 3; do
		background "loop$i" sh -c 'while :; do "$@"; echo "status $?"; sleep 0.5; done' sh \
			"$HUFFCTL" lock "$WORK/m$i/d/lock" -- \
			"$(dirname "$0")/../lib/only_copy.sh" "$STARTS" "$i"
	done
}

has_started() {
	[ "$(wc -l <"$STARTS")" -gt "$SEEN" ]
}

# Waits for the next copy. HOLDER is its node, and OTHER another one.
next_copy() {
	poll has_started || ! tail "$WORK"/loop*.out || return 1
	SEEN=$((SEEN + 1))
	sed -n "${SEEN}p" "$STARTS" >"$WORK/last"
	read -r HOLDER SERVICE _ <"$WORK/last"
	OTHER=$((HOLDER % 3 + 1))
	test ! -e "$STARTS.overlap"
}

# moves TEXT MILLISECONDS COMMAND...: expects a new copy so soon after the command.
moves() {
	event=$1 allowed=$2
	shift 2
	OLD=${HOLDER:-}
	check "$event" "$@"
	check "one copy starts in time" within "$allowed" next_copy
	echo "# node $OLD to $HOLDER: $took ms"
}

has_two_waiters() {
	[ "$(limit "$HUFFCTL" locks --mount "$WORK/m$HOLDER" | grep -c wait)" = 2 ]
}

settle() {
	all_connected 1 2 3 && poll has_two_waiters
}

exit_cleanly() {
	settle && limit flock "$WORK/m1/other" true && kill -USR1 "$SERVICE"
}

lead() {
	settle && poll limit "$HUFFCTL" leader --mount "$WORK/m$1" "n$1"
}

signal_daemon() {
	kill "-$1" "$(cat "$WORK/d$2/LOCK")"
}

# shellcheck disable=SC2046 # A list of words.
reload() {
	limit $(prefix_of "$1") "$HUFFCTL" reload --mount "$WORK/m$1"
}

pause() {
	signal_daemon STOP "$1" && sleep 3.9 && signal_daemon CONT "$1" && sleep 1.3
}

survives() {
	"$@" && ! has_ended "$SERVICE" && test ! -e "$STARTS.term"
}

lose_quorum() {
	settle && alone 1 && alone 2 && within 7500 poll has_ended "$SERVICE" &&
		sleep 4 && heal # By now the waiters' requests have timed out too.
}

must "three nodes start" start
moves "all want to run the service" 10000 contend
for _ in 1 2 3; do
	moves "the service exits" 1000 exit_cleanly
	check "it survives a reload" survives reload "$HOLDER"
done
[ "$HOLDER" != 1 ] || moves "it leaves the node without a cache" 1000 exit_cleanly
check "another node leads" lead "$OTHER"
check "the service survives a pause of the leader" survives pause "$OTHER"
check "its own node leads" lead "$HOLDER"
check "it survives a pause of that" survives pause "$HOLDER"
moves "another node replaces the directory" 11000 \
	in_shell sh 'cd "$1" && cp -a d new && mv d old && mv new d' "$WORK/m1"
check "the holder leads" lead "$HOLDER"
moves "it is cut off" 25000 alone "$HOLDER"
check "huffctl has said why" prints "loop$OLD" "did not confirm"
check "the network heals" heal
check "locks are now freed as early as possible" \
	limit "$HUFFCTL" config set --mount "$WORK/m$HOLDER" session-timeout 1s
check "another node leads" lead "$OTHER"
moves "the holder's daemon hangs" 17000 signal_daemon STOP "$HOLDER"
signal_daemon CONT "$OLD"
check "it waits again" settle
moves "the holder's daemon crashes" 12000 signal_daemon KILL "$HOLDER"
check "its keeper restarts it, and it waits again" settle
moves "the holder's node stops" 12000 stop_node_of "$HOLDER"
with_options launch_node "$OLD"
moves "a lost quorum ends the service" 25000 lose_quorum
check "the fences have risen" sort --check --unique -n -k 3 "$STARTS"
check "the nodes stop" stop_cluster
check_net_gone

finish
