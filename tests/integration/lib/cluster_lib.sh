# shellcheck shell=sh
# shellcheck disable=SC2034 # Variables of lib.sh.
# Library of the stories of several nodes; to be sourced after lib.sh.
#
# Node I has the mount $WORK/mI, the data $WORK/dI, the log $WORK/nI.log and the
# address 127.0.0.1:(BASE_PORT + I): adjacent ports.

BASE_PORT=$(($(free_port 10) - 1))

address_of() {
	echo "127.0.0.1:$((BASE_PORT + $1))"
}

# Words in front of the command of node I.
prefix_of() {
	:
}

pid_of() {
	cat "$WORK/n$1.pid"
}

# select_node I: lib.sh's functions are about this one from now on.
select_node() {
	NODE_PREFIX=$(prefix_of "$1")
	MNT=$WORK/m$1
	DATA=$WORK/d$1
	NODE_LOG=$WORK/n$1.log
	ADDRESS=$(address_of "$1")
	mkdir -p "$MNT"
	[ -e "$NODE_LOG" ] || : >"$NODE_LOG"
}

# Of every node. A machine that stands still for a second elects nobody, and no
# call fails for that. A story about failures has options of its own.
PATIENT_OPTIONS="--request-timeout 30s --election-timeout 3000ms
	--heartbeat-interval 300ms"
NODE_OPTIONS=$PATIENT_OPTIONS

# launch_node I [OPTION...]: without waiting for it. A member that finds no other
# is mounted after the request timeout only.
launch_node() {
	select_node "$1"
	name=n$1
	number=$1
	shift
	# shellcheck disable=SC2086 # They are options.
	launch --name "$name" $NODE_OPTIONS "$@"
	echo "$NODE_PID" >"$WORK/n$number.pid"
	NODE_PID=
}

# unless_gone I COMMAND...: until it succeeds, as long as the node runs.
unless_gone() {
	GONE=false
	poll succeeds_or_gone "$@" && [ "$GONE" = false ]
}
succeeds_or_gone() {
	watched=$WORK/n$1.pid
	shift
	"$@" && return
	[ -e "$watched" ] && has_ended "$(cat "$watched")" && GONE=true
}

# node_is I STATE
node_is() {
	limit grep -qx "state: $2" "$WORK/m$1/.status" 2>/dev/null
}

# node_says I KEY: of its .status.
node_says() {
	limit sed -n "s/^$2: //p" "$WORK/m$1/.status"
}

node_becomes() {
	unless_gone "$1" node_is "$1" "$2" || {
		limit cat "$WORK/m$1/.status"
		tail -n 20 "$WORK/n$1.log"
		return 1
	}
}

# It answers reads, so it knows a leader.
node_reads() {
	[ -e "$WORK/m$1/.status" ] &&
		limit ls "$WORK/m$1" >/dev/null 2>&1
}

node_serves() {
	unless_gone "$1" node_reads "$1" || {
		tail -n 20 "$WORK/n$1.log"
		return 1
	}
}

# all_connected I...: each of them reaches all others.
is_connected() {
	[ "$(node_says "$1" quorum)" = "yes, $2 of $2 voters reachable" ]
}
all_connected() {
	for number in "$@"; do
		poll is_connected "$number" "$#" || return 1
	done
}

# end_node I SIGNAL STATUS
end_node() {
	NODE_PID=$(pid_of "$1")
	kill "-$2" "$NODE_PID" && ends_with "$3"
	rv=$?
	NODE_PID=
	rm -f "$WORK/n$1.pid"
	return "$rv"
}

kill_node_of() {
	end_node "$1" KILL 137
}

stop_node_of() {
	end_node "$1" TERM 0
}

# The number of the node that leads, as the others see it.
leader_number() {
	for i in "$@"; do
		if node_is "$i" leader; then
			echo "$i"
			return 0
		fi
	done
	return 1
}

# join_node I [OPTION...]: a new one, through the first.
join_node() {
	launch_node "$@" && node_becomes "$1" unjoined &&
		limit mkdir "$WORK/m1/.join/$(address_of "$1")" &&
		node_serves "$1"
}

# start_cluster N [OPTION...]: N voters that reach each other, with these options.
start_cluster() {
	voters=$1
	shift
	launch_node 1 --bootstrap "$@" && node_becomes 1 leader || return 1
	for i in $(seq 2 "$voters"); do
		join_node "$i" "$@" || return 1
	done
	# shellcheck disable=SC2046 # They are numbers.
	all_connected $(seq "$voters")
}

# start_nodes N: for a story that is told of one node, and of several. lib.sh's
# functions are about the last; $ELSEWHERE is the mount of the one before it, if
# there is one.
start_nodes() {
	start_cluster "$1" || return 1
	ELSEWHERE=$WORK/m$(($1 > 1 ? $1 - 1 : 1))
	NODE_PID=$(pid_of "$1")
	rm "$WORK/n$1.pid"
}

# Stops what still runs; each must end well.
stop_cluster() {
	for file in "$WORK"/n*.pid; do
		[ -e "$file" ] || continue
		number=${file##*/n}
		stop_node_of "${number%.pid}" || return 1
	done
}

# can_map MOUNTPOINT: shared. The kernel's answer is looked at: an old one maps
# nothing that is read past its cache.
can_map() {
	in_shell sh 'echo value >"$1/probe"' "$1" || return 0
	limit python3 -c 'import errno, mmap, os, sys
try:
    mmap.mmap(os.open(sys.argv[1], os.O_RDWR), 6)
except OSError as e:
    sys.exit(e.errno == errno.ENODEV)' "$1/probe"
}
