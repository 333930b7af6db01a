#!/bin/sh
#
# A deposed leader's removal of a member reaches a follower late, while that has the
# next leader's uncommitted removal. A third leader overwrites both, so all five
# nodes must count five voters.
#
# Node 1 is the deposed leader, and node 2 the follower. Their connection must
# outlast the partition, but is replaced after 2.5 s of silence. An attempt that
# is too slow for that is repeated.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/net_lib.sh"

need_fuse
need_net 5
WAIT_LIMIT=$((15 * TIME_FACTOR))
NODE_OPTIONS="--insecure --heartbeat-interval 50ms --request-timeout 30s"

# cut_from I J...: replaces node I's filter in one step. It then drops the packets to
# and from these nodes.
cut_from() {
	filtered=$1
	shift
	addresses=$(printf '10.77.0.%s,' "$@")
	in_net "$filtered" nft -f - <<-END
		flush ruleset
		table inet cut {
			chain in { type filter hook input priority 0; ip saddr { $addresses } drop; }
			chain out { type filter hook output priority 0; ip daddr { $addresses } drop; }
		}
	END
}

# last_index I: prints where node I's Raft log ended up to a second ago.
last_index() {
	limit cat "$WORK/m$1/.members" | tr -d ' \n' | tr '}' '\n' |
		sed -n "/\"n$1\"/s/.*\"match\":\([0-9]*\).*/\1/p"
}

# Succeeds if the index of node 1's removal follows that of the removal on node 2.
removals_are_adjacent() {
	is "$(($(last_index 2) + 1))" last_index 1
}

# begin_call COMMAND...: starts a call that cannot commit.
begin_call() {
	"$@" &
	track_pid "$!"
	CALLS="$CALLS $!"
}

# Cuts node 1 off. It opens two files first, because that needs a quorum.
isolate_and_write() {
	{
		cut_from 1 2 3 4 5 &&
			begin_call sh -c 'echo a >&7' && poll is 1 status_field 1 pending &&
			begin_call sh -c 'echo b >&8' && poll is 2 status_field 1 pending
	} 7>>"$WORK/m1/a" 8>>"$WORK/m1/b"
}

# enter_members I: call it before node I is cut off, or the path waits for a quorum.
enter_members() {
	cd "$WORK/m$1/.join" || return 1
}

# append_removal I J: makes leader I, whose .join was entered, append the removal of node J.
append_removal() {
	begin_call rmdir "$(address_of "$2")" && cd "$WORK" && poll is 4 status_field "$1" voters
}

# A call that still waits would be sent again to the next leader.
interrupt_calls() {
	for call in $CALLS; do
		kill "$call"
		wait "$call"
		untrack_pid "$call"
	done
	CALLS=
}

# Nodes 1 and 2 never time out.
start_five() {
	CALLS=
	heal && stop_any_nodes && rm -rf "$WORK"/d[1-5] &&
		start_cluster 2 --election-timeout 30s || return 1
	for node in 3 4 5; do
		join_node "$node" --election-timeout 700ms || return 1
	done
	all_connected 1 2 3 4 5 && limit touch "$WORK/m1/a" "$WORK/m1/b" && node_is 1 leader
}

# Sets SECOND to the next leader, and REST to the two nodes that have elected it.
elect_second() {
	SECOND=$(poll leader_number 3 4 5) || return 1
	REST=$(seq 3 5 | grep -vx "$SECOND" | paste -s -d ' ')
	# A leader begins a removal only if the remaining voters have caught up.
	for node in 2 3 4 5; do
		node_serves "$node" || return 1
	done
}

# shellcheck disable=SC2086 # REST is a list of words.
deliver_late_removal() {
	select_node 2
	mark_log
	enter_members 1 && isolate_and_write && append_removal 1 5 &&
		elect_second && enter_members "$SECOND" && cut_from "$SECOND" $REST &&
		append_removal "$SECOND" "${REST#* }" &&
		interrupt_calls && node_is 1 leader &&
		cut_from 1 3 4 5 && poll node_is 1 follower && poll removals_are_adjacent &&
		poll is 4 status_field 2 voters && not new_log_has "peer-lost.*$(address_of 1)"
}

for attempt in 1 2 3 4; do
	must "five nodes start" start_five
	deliver_late_removal >"$WORK/attempt" 2>&1 && break
	uniq "$WORK/attempt" | sed "s/^/# attempt $attempt: /"
	must "the calls end" interrupt_calls
	must "the removal arrives before its connection closes" test "$attempt" != 4
done
# shellcheck disable=SC2086
must "the follower is cut off with the second leader" cut_from 2 1 $REST
must "the deposed leader reaches the other two" cut_from 1 "$SECOND"
# shellcheck disable=SC2086
must "a third leader is elected" poll leader_number $REST
must "the third leader commits" in_shell sh 'echo value >"$1"' "$WORK/m1/key"
must "the network heals" heal
for node in 1 2 3 4 5; do
	check "n$node has the third leader's write" poll holds "$WORK/m$node/key" value
	check "n$node counts five voters" is 5 status_field "$node" voters
done
check "all stop" stop_cluster
check_net_gone

finish
