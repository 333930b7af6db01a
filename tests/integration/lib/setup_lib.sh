# shellcheck shell=sh
# Nodes that huffctl init and join set up. Node I has its files in $WORK/nI, and
# $WORK/line holds the invitation.

BASE_PORT=$(($(free_port 10) - 1))

address_of() {
	echo "127.0.0.1:$((BASE_PORT + $1))"
}

mount_of() {
	echo "$WORK/n$1/node.mount"
}

daemon_of() {
	cat "$WORK/n$1/node.data/LOCK"
}

# parent_of PID: prints the parent, which for a daemon is its keeper.
parent_of() {
	sed -n 's/^PPid:[^0-9]*//p' "/proc/$1/status" 2>/dev/null | grep -vx '[01]'
}

# set_up COMMAND I [OPTION...]: runs init or join for node I.
set_up() {
	verb=$1
	node=$2
	shift 2
	track_mount "$(mount_of "$node")"
	limit "$HUFFCTL" "$verb" --config "$WORK/n$node/node.conf" \
		--listen "$(address_of "$node")" "$@"
	result=$?
	track_daemon "$node"
	return "$result"
}

track_daemon() {
	lock=$(sed -n 's/^data-dir = //p' "$WORK/n$1/node.conf" 2>/dev/null)/LOCK
	[ -s "$lock" ] && keeper=$(parent_of "$(cat "$lock")") || return 0
	track_pid "$keeper"
}

init_node() {
	set_up init "$@" >"$WORK/line" 2>"$WORK/notes" || ! cat "$WORK/notes"
}

join_node() {
	set_up join "$@" <"$WORK/line"
}

invite_at() {
	limit "$HUFFCTL" invite --mount "$(mount_of "$1")"
}

invite_at_witness() {
	limit "$HUFFCTL" invite --config "$WORK/n$1/node.conf" >"$WORK/line"
}

# stop_daemon DATA_DIR
stop_daemon() {
	pid=$(cat "$1/LOCK") || return 1
	keeper=$(parent_of "$pid") || keeper=$pid
	kill "$pid" && poll has_ended "$keeper" && untrack_pid "$keeper"
}

# leaves_nothing I STATUS TEXT COMMAND...: like exits_with, and node I must have
# neither files nor a daemon afterwards.
leaves_nothing() {
	gone=$WORK/n$1
	shift
	exits_with "$@" && not find "$gone" &&
		poll not pgrep -f -- "--config $gone/"
}

# leave I [OPTION...]
leave() {
	leaving=$1
	shift
	limit "$HUFFCTL" leave --yes --config "$WORK/n$leaving/node.conf" "$@"
}

# Runs leave, and sets $left to its status. Fails if the leader is still ending an addition, as it
# can be for a moment after join has returned.
finds_leader_idle() {
	left=0
	leave "$@" >"$WORK/left" 2>&1 || left=$?
	cat "$WORK/left"
	not grep -q "another membership change is in progress" "$WORK/left"
}

# leaves I [OPTION...]: node I must have neither files nor a daemon afterwards.
leaves() {
	poll finds_leader_idle "$@" && [ "$left" = 0 ] &&
		is "" ls -A "$WORK/n$1" && poll not pgrep -f -- "--config $WORK/n$1/"
}

# stays I STATUS TEXT [OPTION...]: expects a refusal that deletes nothing.
stays() {
	staying=$1 code=$2 reason=$3
	shift 3
	exits_with "$code" "$reason" leave "$staying" "$@" &&
		(cd "$WORK/n$staying" && ls node.conf node.token node.data/vote)
}

# remove_as_advised I: runs the last refusal's member remove on node I.
remove_as_advised() {
	limit "$HUFFCTL" member remove --mount "$(mount_of "$1")" \
		"$(sed -n 's/.*huffctl member remove //p' "$WORK/captured")"
}

# sees I ONLINE ALL: node I lists that many members.
sees() {
	is "$2" limit grep -c '"online": true' "$(mount_of "$1")/.members" &&
		is "$3" limit grep -c '"id"' "$(mount_of "$1")/.members"
}
