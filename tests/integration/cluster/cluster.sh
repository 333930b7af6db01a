#!/bin/sh
#
# Tests the basic operation of a three-node cluster: joining, linearizable reads
# across nodes, leadership transfer, removal of members, and restarts.
#
# Usage: cluster.sh [quick]
#   quick  repeats less, and omits what needs an idle machine

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse
MODE=${1:-}
PAIRS=300 READS=40
[ "$MODE" != quick ] || PAIRS=50 READS=10
M1=$WORK/m1 M2=$WORK/m2 M3=$WORK/m3
A1=$(address_of 1) A2=$(address_of 2) A3=$(address_of 3)

bootstrap() {
	launch_node 1 --bootstrap
	node_becomes 1 leader
}

start_unjoined() {
	launch_node "$1"
	node_becomes "$1" unjoined
}

must "the first node bootstraps a cluster" bootstrap
must "a second node starts unjoined" start_unjoined 2
check "it refuses writes" fails_with "$(unjoined_error)" \
	in_shell bash 'echo x >"$1/k"' "$M2"
must "a third node starts unjoined" start_unjoined 3
check "a value is written before the joins" \
	in_shell sh 'echo before >"$1/old"' "$M1"
check "the second joins" limit mkdir "$M1/.join/$A2"
check "the third joins through the second" limit mkdir "$M2/.join/$A3"
check "the second votes" is "voter" limit cat "$M3/.join/$A2/role"
check "all are listed" is "$(printf '%s\n' "$A1" "$A2" "$A3" | sort)" \
	limit ls "$M3/.join"
check ".leader names the leader" is "n1 $A1" limit cat "$M3/.leader"
check "the members are JSON" limit python3 -m json.tool "$M2/.members"
check "an id has 16 digits" limit grep -qE '^[0-9a-f]{16}$' "$M1/.join/$A3/id"
check "the third has the earlier value" holds "$M3/old" before

# describes_member I J STATE: checks node J's directory in node I's .join.
describes_member() {
	dir="$WORK/m$1/.join/$(address_of "$2")"
	is_same "$(status_field "$2" id)" limit cat "$dir/id" &&
		[ "$(limit cat "$dir/role")" = voter ] &&
		[ "$(limit cat "$dir/state")" = "$3" ] &&
		[ "$(limit cat "$dir/match")" -ge "$COMMITTED" ] &&
		limit grep -qE '^[0-9]{1,4}ms$' "$dir/last_contact"
}
COMMITTED=$(status_field 1 commit)
for i in 1 2 3; do
	check "n$i describes the leader" poll describes_member "$i" 1 leader
	check "n$i describes the second node" \
		poll describes_member "$i" 2 follower
	check "n$i describes the third node" \
		poll describes_member "$i" 3 follower
done

# ---- Joins that are refused -------------------------------------------

check "an existing member cannot be added" fails_with "File exists" \
	limit mkdir "$M3/.join/$A2"
check "mkdir -p of an existing member succeeds" limit mkdir -p "$M3/.join/$A2"
check "an invalid address is refused" \
	fails_with "Invalid argument" limit mkdir "$M1/.join/host:port"
check "an address without a listener is refused" \
	fails_with "Connection refused" \
	limit mkdir "$M2/.join/$(address_of 9)"
other_cluster() {
	launch_node 7 --bootstrap
	node_becomes 7 leader
}
check "a node of another cluster starts" other_cluster
check "it cannot be added" fails_with "Directory not empty" \
	limit mkdir "$M1/.join/$(address_of 7)"
check ".error says why" limit grep -q \
	"join /.join/$(address_of 7): that node has the data of a cluster" "$M1/.error"
check "the other cluster still works" in_shell sh 'echo x >"$1/x"' "$WORK/m7"
check "it stops" stop_node_of 7
check "no file can be created in .join" fails_with "not permitted" \
	in_shell sh ': >"$1/.join/file"' "$M1"
check "nothing can be created in a member's directory" fails_with "." \
	limit mkdir "$M1/.join/$A2/x"

# ---- One directory ----------------------------------------------------

check "a write is visible on the other nodes at once" limit "$TOOLS/read_after_write" \
	-n "$PAIRS" k "$M1" "$M2" "$M3"
echo "# $(tail -n 1 "$OUTPUT")"
append_lines() {
	n=0
	while [ "$n" -lt 60 ]; do
		echo "$1 $n" >>"$WORK/m$1/lines" || return 1
		n=$((n + 1))
	done
}
appends() {
	append_lines 1 &
	first=$!
	append_lines 2 &
	second=$!
	append_lines 3 && wait "$first" && wait "$second"
}
check "all append to one file" appends
check "no line is lost" is 180 \
	in_shell sh 'sort -u "$1/lines" | wc -l' "$M2"
check "no line is duplicated" is 180 in_shell sh 'wc -l <"$1/lines"' "$M3"
must "a tree is created" limit mkdir -p "$M2/a/b"

# A round syncs about 25 changes. On a busy disk, all rounds outlast one time limit.
looks_up_current_state() {
	for _ in $(seq 1 10 "$PAIRS"); do
		limit "$TOOLS/stale_lookup" -n 10 "$M1/a" "$M3/a" || {
			echo "exit status $?"
			return 1
		}
	done
}
check "a lookup never returns an earlier state" looks_up_current_state
check "a binary value is written" in_shell sh \
	'head -c 3000000 /dev/urandom >"$1/blob" && cp "$1/blob" "$2/a/b/c"' \
	"$WORK" "$M2"
check "it is the same on another node" limit cmp "$WORK/blob" "$M3/a/b/c"
check "it is renamed" limit mv "$M1/a/b/c" "$M1/c"
check "another node has the new name" limit cmp "$WORK/blob" "$M2/c"
check "a third node removes it" limit rm "$M3/c"
check "it is gone on the first" fails_with "No such file" limit cat "$M1/c"

put() {
	limit cp "$WORK/$1" "$M1/text"
}

# reads_complete_versions COMMAND...: checks that the command's output always
# matches one version of a file while two versions alternate. It reads on
# another node than the writer's: there the kernel itself briefly reports size 0
# after O_TRUNC, and tac and tail both use the size.
reads_complete_versions() {
	"$@" "$WORK/a" >"$WORK/made.a" && "$@" "$WORK/b" >"$WORK/made.b" ||
		return 1
	(while put a && put b && [ ! -e "$WORK/enough" ]; do :; done) &
	writer=$!
	track_pid "$writer"
	bad=0
	for _ in $(seq "$READS"); do
		limit "$@" "$M2/text" >"$WORK/made" || {
			echo "exit status $?"
			bad=1
		}
		cmp -s "$WORK/made" "$WORK/made.a" ||
			cmp "$WORK/made" "$WORK/made.b" || bad=1
	done
	: >"$WORK/enough"
	wait "$writer"
	untrack_pid "$writer"
	rm "$WORK/enough"
	[ "$bad" = 0 ]
}
for letter in a b; do
	yes "a line of $letter" | head -c 900000 >"$WORK/$letter"
done
check "a text file is written" put a
# Under overload the daemon cannot inspect tac in time; see docs/reference/kernel.md.
[ "$MODE" = quick ] || check "tac prints whole versions" reads_complete_versions tac
check "tail -c prints ends of whole versions" \
	reads_complete_versions tail -c 500000
check "inode numbers are the same" is "$(limit stat -c %i "$M1/k")" \
	limit stat -c %i "$M3/k"

# ---- Leadership and membership ----------------------------------------

check "leadership is transferred" in_shell bash 'echo n3 >"$1/.leader"' "$M2"
check "n3 leads" node_becomes 3 leader
check "a transfer to an unknown name is refused" fails_with "Invalid argument" \
	in_shell bash 'echo nobody >"$1/.leader"' "$M1"
check "writes continue" in_shell sh 'echo v2 >"$1/k"' "$M1"
check "a leader that stops transfers leadership first" stop_node_of 3
check "the next write does not wait" in_shell sh 'echo v3 >"$1/k"' "$M1"
check "with one of three nodes down, no member can be removed" \
	fails_with "Device or resource busy" limit rmdir "$M1/.join/$A2"
check "a transfer to the stopped node fails" \
	fails_with "Resource temporarily unavailable" \
	in_shell bash 'echo n3 >"$1/.leader"' "$M1"
check ".error says why" limit grep -q \
	"transfer leadership to n3: that member did not become leader: it is unreachable" "$M1/.error"
start_again() {
	launch_node "$@" && node_serves "$1"
}
check "it comes back" start_again 3
check "all are connected again" all_connected 1 2 3
check "it has the write that it missed" holds "$M3/k" v3
check "leadership is transferred to n1" \
	in_shell bash 'echo n1 >"$1/.leader"' "$M2"
check "it removes itself" limit rmdir "$M1/.join/$A1"
check "it reports its removal" node_becomes 1 removed
check "two are left" is 2 in_shell sh 'ls "$1/.join" | wc -l' "$M2"
check "they accept writes" in_shell sh 'echo two >"$1/k"' "$M3"
check_if_inspectable "the removed node refuses writes" fails_with "Read-only file system" \
	in_shell bash 'echo x >"$1/k"' "$M1"
check "it cannot rejoin with its old data" fails_with "Directory not empty" \
	limit mkdir "$M2/.join/$A1"
check_if_inspectable ".error says why" limit grep -q \
	"not applied: this node was removed from its cluster" "$M1/.error"
check "the removed one stops" stop_node_of 1
exits_as_removed() {
	launch_node 1 --exit-on-remove
	NODE_PID=$(pid_of 1)
	ends_with 3
}
check "started with --exit-on-remove it ends with status 3" exits_as_removed
check "its log says why" grep -q "exit-status=3.*removed from the cluster" \
	"$WORK/n1.log"
check "its mount is gone" not is_mounted "$M1"
rm -rf "$WORK/d1"
must "it starts without its data" start_unjoined 1
check "it joins again" limit mkdir "$M2/.join/$A1"
check "it has the current value" holds "$M1/k" two
restarts_to_leave() {
	stop_node_of 3 && launch_node 3 --exit-on-remove && node_serves 3 &&
		all_connected 1 2 3
}
check "a node restarts with --exit-on-remove" restarts_to_leave
check "it is removed" limit rmdir "$M2/.join/$A3"
NODE_PID=$(pid_of 3)
check "it exits with status 3" ends_with 3
rm -rf "$WORK/d3" "$WORK/n3.pid"
must "it starts without its data" start_unjoined 3
check "it joins again" limit mkdir "$M2/.join/$A3"

# ---- All nodes crash --------------------------------------------------

check "the first is killed" kill_node_of 1
check "the second is killed" kill_node_of 2
check "the third is killed" kill_node_of 3
all_again() {
	for i in 1 2 3; do
		launch_node "$i"
	done
	for i in 1 2 3; do
		node_serves "$i" || return 1
	done
}
check "all start again" all_again
check "the value has survived" holds "$M2/k" two
check "the lines have survived" \
	is 180 in_shell sh 'sort -u "$1/lines" | wc -l' "$M3"
check "all stop" stop_cluster

finish
