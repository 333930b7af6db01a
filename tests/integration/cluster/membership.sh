#!/bin/sh
#
# Joining that cannot work says why and costs nothing; joining works while
# another member is down, and by --join alone; the same command line starts a
# node for the first time and every other time; who was removed disturbs nobody;
# a join goes on when the node died in the middle of it, and can be repeated when
# the leader did.

# shellcheck source=tests/integration/lib/lib.sh
. "$(dirname "$0")/../lib/lib.sh"
# shellcheck source=tests/integration/lib/cluster_lib.sh
. "$(dirname "$0")/../lib/cluster_lib.sh"
# shellcheck source=tests/integration/lib/net_lib.sh
. "$(dirname "$0")/../lib/net_lib.sh"

need_fuse
need_net 5
M1=$WORK/m1 M2=$WORK/m2 M3=$WORK/m3
NODE_OPTIONS="$NODE_OPTIONS --request-timeout 10s" # Some calls wait for it.

blank() {
	launch_node "$1" && node_becomes "$1" unjoined
}

joins() {
	fails_with "$1" limit mkdir "$M1/.join/$(address_of "$2")"
}

check "a cluster of one" start_cluster 1 --join "$(address_of 2),$(address_of 3)"
[ "$FAILED" = 0 ] || finish

# ---- Errors -------------------------------------------------------------

check "a machine that there is not" joins "No route to host" 99
check "a machine that does not answer" cut 1 5
blank_5() {
	blank 5
}
check "is there" blank_5
check "and is given up" joins "Connection timed out" 5
check "healed" heal

# stranger SCRIPT: something else that listens at node 4's address.
stranger() {
	: >"$WORK/stranger"
	ip netns exec "${PREFIX}4" python3 -c '
import os, socket
s = socket.socket()
s.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
s.bind(("10.77.0.4", 8740))
s.listen()
print("listening", flush=True)
while True:
    c, _ = s.accept()
    '"$1"'
' >"$WORK/stranger" &
	STRANGER=$!
	note_pid "$STRANGER"
	poll grep -q listening "$WORK/stranger"
}

stranger_ends() {
	kill -KILL "$STRANGER"
	wait "$STRANGER"
	forget_pid "$STRANGER"
	return 0
}

check "another program listens there" stranger \
	'c.sendall(b"HTTP/1.1 400 Bad Request\r\n\r\n" * 20)'
check "which is told" joins "Protocol error" 4
check "it ends" stranger_ends
check "one that says nothing" stranger 'held = globals().setdefault("h", []); held.append(c)'
check "is given up, too" joins "Connection timed out" 4
check "it ends, too" stranger_ends

check "no failure has changed the members" is "$(address_of 1)" \
	limit ls "$M1/.join"

# ---- Joining while one is down ------------------------------------------

check "a second one" blank 2
check "joins" limit mkdir "$M1/.join/$(address_of 2)"
# A node that does not answer holds the operation for a while. Nobody is at node
# 3's address yet, so what is asked too early changes nothing, but may be what the
# first one is refused for: that asks until it is its turn. The other asks at
# another mount: the kernel makes one directory at a time in a directory.
has_its_turn() {
	limit mkdir "$M1/.join/$(address_of 4)" 2>"$WORK/first" ||
		not grep -q "Device or resource busy" "$WORK/first"
}
busy() {
	blank 4 || return 1
	freeze "$(pid_of 4)"
	poll has_its_turn &
	first=$!
	poll fails_with "Device or resource busy" \
		limit mkdir "$M2/.join/$(address_of 3)"
	found=$?
	kill -CONT "$(pid_of 4)"
	wait "$first"
	cat "$WORK/first"
	return "$found"
}
check "while one joins no other does" busy
# While it is being added, or somebody else, it cannot be removed.
is_out_4() {
	not limit test -e "$M1/.join/$(address_of 4)" ||
		limit rmdir "$M1/.join/$(address_of 4)"
}
leaves_4() {
	poll is_out_4 && end_node 4 KILL 137 && umount -l "$WORK/m4" && rm -rf "$WORK/d4"
}
check "node 4 is gone again" leaves_4

# ---- A node that dies before it votes -----------------------------------

has_role_4() {
	is "$1" limit cat "$M1/.join/$(address_of 4)/role"
}
# It acknowledges nothing as long as its log cannot be written.
becomes_standby() {
	blank 4 || return 1
	printf LOG >"$SLOWSYNC"
	# Not by limit: the shell that runs a function here would ignore SIGINT.
	timeout -k 1 "$CALL_LIMIT" mkdir "$M2/.join/$(address_of 4)" &
	asked=$!
	poll has_role_4 standby
}
interrupted() {
	kill -INT "$asked"
	wait "$asked"
	[ $? = 130 ]
}
dies() {
	kill_node_of 4 && rm "$SLOWSYNC"
}
loses_data() {
	umount -l "$WORK/m4" && rm -rf "$WORK/d4"
}
dies_early() {
	need_bad_disk
	check "a node is added, but does not vote yet" becomes_standby
	check "Ctrl-C ends the call" interrupted
	check "the node is killed" dies
	launch_node 4
	check "it joins all the same when it is back" poll has_role_4 voter
	check "it is gone" leaves_4

	check "another one does not vote yet" becomes_standby
	check "it is killed" dies
	check "and loses its data" loses_data
	launch_node 4 # It may be added before it is seen unjoined.
	check "it comes back with none, and the waiting call adds it" wait "$asked"
	check "and it votes" has_role_4 voter
	check "it is gone, too" leaves_4
	NODE_PRELOAD=
}
# (What is preloaded must come behind the runtime of a sanitizer, and cannot.)
[ -n "$SANITIZER" ] || dies_early

check "a third one" blank 3
check "joins, through the second" limit mkdir "$M2/.join/$(address_of 3)"
check "the second is killed" kill_node_of 2
check "a fourth joins all the same" limit mkdir "$M3/.join/$(address_of 5)"
check "and votes" is voter limit cat "$M1/.join/$(address_of 5)/role"
check "a value" in_shell sh 'echo v >"$1/k"' "$M3"

# What is told of a member, at a follower, once they have met: two that dial each
# other at once keep one of the connections.
tells() {
	dir=$M3/.join/$(address_of 5)
	limit grep -qE '^[0-9a-f]{16}$' "$dir/id" &&
		limit grep -qx voter "$dir/role" &&
		limit grep -qx follower "$dir/state" &&
		limit grep -qE '^[0-9]+$' "$dir/match" &&
		limit grep -qE '^[0-9]+ms$' "$dir/last_contact"
}
check "a follower tells all about it" poll tells

# ---- The same command line ----------------------------------------------

launch_node 4 --join "$(address_of 2),$(address_of 1)"
joined() {
	node_reads 4 && limit test -e "$M1/.join/$(address_of 4)"
}
check "node 4 becomes a member by --join alone" poll joined
check "and has the value" poll holds "$WORK/m4/k" v
end_all() {
	for i in 1 3 4 5; do
		stop_node_of "$i" || return 1
	done
}
check "all stop" end_all
start_again() {
	launch_node 1 --bootstrap --join "$(address_of 2),$(address_of 3)" &&
		launch_node 2 && launch_node 3 && launch_node 5 &&
		launch_node 4 --join "$(address_of 2),$(address_of 1)" ||
		return 1
	for i in 1 2 3 4 5; do
		node_serves "$i" || return 1
	done
}
check "all start with the line they began with" start_again
check "they are one cluster still" all_connected 1 2 3 4 5
check "the value" holds "$M2/k" v

# The disk of the data directory is not mounted, or is a new one.
check "one stops" stop_node_of 4
check "and loses its data" mv "$WORK/d4" "$WORK/d4.lost"
launch_node 4 --bootstrap --join "$(address_of 2),$(address_of 1)"
check "it makes no cluster of its own" node_becomes 4 unjoined
check "it says what is in its way" poll \
	grep -q "join-failed.*has this address" "$WORK/n4.log"
check "the lost one is removed" limit rmdir "$M1/.join/$(address_of 4)"
check "then it becomes a member" poll joined
check "and has the value again" poll holds "$WORK/m4/k" v
# Until it votes nobody else is added or removed.
check "they are one cluster again" all_connected 1 2 3 4 5

# ---- Removed --------------------------------------------------------------

# The one that leads stays.
leader=$(leader_number 1 2 3 4 5)
victim=$((leader % 5 + 1))
term_of() {
	node_says "$1" term
}
check "one is killed, and removed while it is down" kill_node_of "$victim"
check "removed" limit rmdir "$WORK/m$leader/.join/$(address_of "$victim")"
second=$((victim % 5 + 1))
check "another one is removed while it runs" limit rmdir \
	"$WORK/m$leader/.join/$(address_of "$second")"
check "it says so" node_becomes "$second" removed
check "and shows nothing old" fails_with "timed out" limit ls "$WORK/m$second"
# Ticks of 10 ms that a node has computed for.
ticks_of() {
	sed 's/.*) //' "/proc/$(pid_of "$1")/stat" | awk '{ print $12 + $13 }'
}
# In any second: it may still have had to do.
is_idle() {
	ticks=$(ticks_of "$1")
	sleep 1
	[ $(($(ticks_of "$1") - ticks)) -lt 20 ]
}
check "and has nothing to do" poll is_idle "$second"
launch_node "$victim"
check "the first one learns it when it starts" node_becomes "$victim" removed
# More than three election timeouts of writing. A machine that stands still may
# disturb them as well, but not each time.
undisturbed() {
	TERM_BEFORE=$(term_of "$leader")
	until=$(($(now_ms) + 10000))
	while [ "$(now_ms)" -lt "$until" ]; do
		limit sh -c 'echo "$2" >"$1/k"' sh "$WORK/m$leader" \
			"$(now_ms)" || return 1
	done
	echo "term $TERM_BEFORE, now $(term_of "$leader")"
	[ "$(term_of "$leader")" = "$TERM_BEFORE" ] && node_is "$leader" leader
}
check "neither disturbs the others" poll undisturbed

# ---- The leader dies while one joins ----------------------------------------

# members I: the numbers of those that it knows.
members() {
	limit ls "$WORK/m$1/.join" | sed 's/^10\.77\.0\.\(.\):8740$/\1/'
}
# Sets leader, others: those that follow it, and member: one of these.
finds_leader() {
	# shellcheck disable=SC2046 # They are numbers.
	leader=$(leader_number $(members "$leader")) &&
		others=$(members "$leader" | grep -vx "$leader") &&
		member=${others%%[!0-9]*}
}
blank_again() {
	stop_node_of "$1" && rm -rf "$WORK/d$1" && blank "$1"
}
# asks MEMBER I: it to add I, without waiting for it. What comes of it is open.
asks() {
	limit mkdir "$WORK/m$1/.join/$(address_of "$2")" &
	asked=$!
}
# It is under way, or has ended already: then the machine stood still.
is_under_way() {
	"$@" || has_ended "$asked"
}
# The kernel of a node that is paused has taken the connection.
is_called() {
	in_net "$1" ss -Htn "sport = :8740" | grep -q .
}
has_heard_of_it() {
	not node_is "$1" unjoined
}
# joins_after_all MEMBER I: now, if it has not in spite of all.
joins_after_all() {
	wait "$asked"
	limit mkdir "$WORK/m$1/.join/$(address_of "$2")" 2>"$WORK/again" &&
		return
	cat "$WORK/again"
	grep -q "File exists" "$WORK/again"
}
# agree I...: each has all of them as voters, and none says that it was removed.
agrees() {
	[ "$(limit cat "$WORK/m$1"/.join/*/role | sort | uniq -c | xargs)" = \
		"$2 voter" ] && not node_is "$1" removed
}
agree() {
	for number in "$@"; do
		poll agrees "$number" "$#" || return 1
	done
}

check "one that was removed begins anew" blank_again "$second"
check "one leads" poll finds_leader
dies_before_it_answers() {
	freeze "$(pid_of "$second")"
	asks "$member" "$second"
	poll is_under_way is_called "$second" && kill_node_of "$leader"
	rv=$?
	kill -CONT "$(pid_of "$second")"
	return "$rv"
}
check "the leader dies when it has called on it" dies_before_it_answers
check "it can be asked for again" poll joins_after_all "$member" "$second"
launch_node "$leader"
# shellcheck disable=SC2086 # They are numbers.
check "all agree" agree "$leader" "$second" $others

check "the other one that was removed begins anew" blank_again "$victim"
mark_log
check "one leads" poll finds_leader
# Nobody but the new one gets the entry that adds it.
dies_before_others_know() {
	for i in $others; do
		cut "$leader" "$i" || return 1
	done
	asks "$leader" "$victim"
	poll is_under_way has_heard_of_it "$victim" && kill_node_of "$leader"
}
# By the next leader, who does not know it. Or nobody had told it anything.
is_sent_away() {
	new_log | grep -q 'peer-lost.*Identifier removed' ||
		node_is "$victim" unjoined
}
check "the leader dies when only the new one knows" dies_before_others_know
check "the next one does not know it" poll is_sent_away
check "it can be asked for again" poll joins_after_all "$member" "$victim"
check "healed" heal
launch_node "$leader"
# shellcheck disable=SC2086 # They are numbers.
check "all agree" agree "$leader" "$victim" $others

# ---- No quorum --------------------------------------------------------------

lose_quorum() {
	for i in $others; do
		kill_node_of "$i" || return 1
	done
}
check "one leads" poll finds_leader
check "the other members are killed" lose_quorum
check "without a quorum nobody joins" \
	fails_with "Read-only file system|timed out" \
	limit mkdir "$WORK/m$leader/.join/$(address_of 99)"
check "all stop" stop_cluster
check_net_gone

finish
