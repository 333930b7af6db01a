#!/bin/sh
#
# Runs three nodes in network namespaces, and in turn isolates the leader,
# isolates a follower, cuts one direction and pauses the leader. The majority
# must continue, the minority must refuse writes, no node may serve a stale
# value, and all must agree afterwards.
#
# Usage: partition.sh [ROUNDS | short]
#
# The short run has one round and no shared mappings, which need Linux 6.6.

TEST_TIMEOUT=${TEST_TIMEOUT:-1200}
. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/net_lib.sh"

need_fuse
NODE_OPTIONS="--request-timeout 3s --insecure"
ROUNDS=${1:-2} SHORT=false
[ "$ROUNDS" != short ] || ROUNDS=1 SHORT=true

# ---- What is checked ----------------------------------------------------

writes() {
	in_shell bash 'echo "$2" >"$1/k"' "$WORK/m$1" "$2" 2>/dev/null
}

# Retries, because a write may fail during an election.
writes_soon() {
	poll writes "$1" "$2"
}

# reads_time_out I: expects two reads in a row to fail, soon after the request timeout.
reads_time_out() {
	for _ in 1 2; do
		within 5000 fails_with "timed out" limit cat "$WORK/m$1/k" || return 1
	done
}

# start_reading I: starts four readers on node I. They append each value to
# $WORK/reads, with the start and end time of the call.
start_reading() {
	: >"$WORK/reads"
	rm -f "$WORK/enough"
	READERS=
	while [ "$(echo "$READERS" | wc -w)" -lt 4 ]; do
		read_always "$1" &
		track_pid "$!"
		READERS="$READERS $!"
	done
}

read_always() {
	while [ ! -e "$WORK/enough" ]; do
		begin=$(now_ms)
		if found=$(limit cat "$WORK/m$1/k" 2>&1); then
			echo "$begin $found $(now_ms)" >>"$WORK/reads"
		elif [ "${found%timed out}" = "$found" ]; then
			fail_at_finish "a read has failed: $found" || return
		fi
	done
}

has_read() {
	grep -q " $1 " "$WORK/reads"
}

# sees_nothing_old VALUE TIME: stops the readers. Some read must have returned
# VALUE, and so must every successful read that began after TIME.
sees_nothing_old() {
	poll has_read "$1"
	: >"$WORK/enough"
	# shellcheck disable=SC2086 # A list of words.
	wait $READERS
	grep -q " $1 " "$WORK/reads" || return 1
	awk -v value="$1" -v time="$2" \
		'$1 > time && $2 != value { print; wrong = 1 }
		END { exit wrong }' "$WORK/reads"
}

# Expects EROFS soon after the request timeout of 3 s.
refuses_writes() {
	within 4500 fails_with "Read-only file system" \
		in_shell bash 'echo x >"$1/never"' "$WORK/m$1"
}

unmounts() {
	limit umount "$WORK/m$1" && NODE_PID=$(pid_of "$1") && ends_with 0 &&
		rm "$WORK/n$1.pid"
}

# Only a busy machine may have a needless election, in which a call can fail.
retry_if_untimed() {
	if "$UNTIMED"; then
		poll "$@"
	else
		"$@"
	fi
}

# has I VALUE
has() {
	is "$2" retry_if_untimed limit cat "$WORK/m$1/k"
}

all_have() {
	has 1 "$1" && has 2 "$1" && has 3 "$1"
}

# A redirection would already fail in its lookup, so this writes to an open descriptor.
write_descriptor() {
	limit python3 -c 'import os; os.write(3, b"once")'
}

# lose_answer FILE: makes a write that reaches the leader, at a follower that receives
# nothing. Fails if the write was not applied, because the follower noticed the cut first.
lose_answer() {
	leader=$(leader_number 1 2 3) || return 1
	other=$((leader % 3 + 1))
	{
		cut "$((other % 3 + 1))" "$other" && cut "$leader" "$other" &&
			write_descriptor 2>"$WORK/error"
	} 3<>"$WORK/m$other/$1"
	heal && all_connected 1 2 3 && writes_soon "$other" later &&
		is once poll limit cat "$WORK/m$leader/$1"
}

# Starts a program that maps a file on node 1. For each line of input it stores
# the first letter, calls msync(2) and prints the result.
start_mapping() {
	rm -f "$WORK/map.in"
	mkfifo "$WORK/map.in"
	python3 -c 'import errno, mmap, os, sys
m = mmap.mmap(os.open(sys.argv[1], os.O_RDWR), 1)
for line in sys.stdin:
    m[0:1] = line[0:1].encode()
    try:
        m.flush()
        print("kept", line[0:1], flush=True)
    except OSError as e:
        print("refused", line[0:1], errno.errorcode[e.errno], flush=True)' \
		"$WORK/m1/k" <"$WORK/map.in" >"$WORK/map.out" 2>&1 &
	MAPPER=$!
	track_pid "$MAPPER"
	exec 4>"$WORK/map.in"
}

# msync_returns LETTER RESULT: has that program store a letter, and expects
# "kept" or "refused".
msync_returns() {
	echo "$1" >&4
	poll grep "$2 $1" "$WORK/map.out"
}

need_net 3
must "three nodes in three namespaces" start_cluster 3
round=0
while [ "$round" -lt "$ROUNDS" ] && [ "$FAILED" = 0 ]; do
	round=$((round + 1))
	leader=$(retry_if_untimed leader_number 1 2 3)
	other=$((leader % 3 + 1))
	third=$((other % 3 + 1))
	check "round $round: a value is written" writes_soon "$other" "a$round"

	must "a file is created" poll limit touch "$WORK/m$leader/rejected"
	exec 3<>"$WORK/m$leader/rejected"
	check "round $round: the leader n$leader is cut off" alone "$leader"
	check "round $round: the others accept writes" \
		writes_soon "$other" "b$round"
	check "round $round: the third node has the new value" has "$third" "b$round"
	check "round $round: the cut-off leader serves no old value" reads_time_out "$leader"
	check "round $round: the cut-off leader refuses writes" refuses_writes "$leader"
	check "round $round: a write to an open file fails with EROFS" \
		fails_with Read-only write_descriptor
	exec 3>&-
	check "round $round: the network is healed" heal
	check "round $round: all are connected again" all_connected 1 2 3
	check "round $round: all have the value" all_have "b$round"

	leader=$(retry_if_untimed leader_number 1 2 3)
	other=$((leader % 3 + 1))
	third=$((other % 3 + 1))
	check "round $round: a follower, n$other, is cut off" alone "$other"
	check "round $round: the others accept writes" \
		writes_soon "$third" "c$round"
	check "round $round: the cut-off follower serves no old value" reads_time_out "$other"
	check "round $round: the network is healed" heal
	check "round $round: all are connected again" all_connected 1 2 3
	check "round $round: all have the value" all_have "c$round"

	leader=$(retry_if_untimed leader_number 1 2 3)
	other=$((leader % 3 + 1))
	check "round $round: packets from n$other to n$leader are dropped" \
		cut "$other" "$leader"
	check "round $round: writes continue" \
		writes_soon "$((other % 3 + 1))" "d$round"
	check "round $round: the cut in one direction has dropped packets" poll has_dropped_packets
	check "round $round: the network is healed" heal
	check "round $round: all are connected" all_connected 1 2 3
	check "round $round: all have the value" all_have "d$round"

	leader=$(retry_if_untimed leader_number 1 2 3)
	other=$((leader % 3 + 1))
	start_reading "$leader"
	check "round $round: programs read at the leader" poll has_read "d$round"
	check "round $round: the leader is paused" freeze "$(pid_of "$leader")"
	check "round $round: the others accept writes" \
		writes_soon "$other" "e$round"
	written=$(now_ms)
	check "round $round: the paused leader resumes" kill -CONT "$(pid_of "$leader")"
	check "round $round: the resumed leader serves no old value" \
		sees_nothing_old "e$round" "$written"
	check "round $round: all are connected" all_connected 1 2 3
	check "round $round: all have the value" all_have "e$round"

	must "a file is created" poll limit touch "$WORK/m1/lost$round"
	must "a write is applied, and its answer is lost" poll eval '(lose_answer "lost$round")'
	check "round $round: an applied write without an answer fails with ETIMEDOUT" \
		grep 'timed out' "$WORK/error"
done
check "the refused file was not created" \
	retry_if_untimed fails_with 'No such file' limit stat "$WORK/m1/never"
check "the rejected writes were not applied" is "" retry_if_untimed limit cat "$WORK/m1/rejected"

# ---- Calls on an isolated node return ---------------------------------

MAPPER=
if ! "$SHORT" && can_map "$WORK/m1"; then
	start_mapping
	check "a program maps a file at n1" msync_returns a kept
elif ! "$SHORT"; then
	skip "a program maps a file" "no shared mappings on this kernel"
fi
check "n1 is cut off" alone 1
if [ -n "$MAPPER" ]; then
	check "msync fails in time" within 4500 \
		msync_returns b refused
	exec 4>&-
	check "the program ends" wait "$MAPPER"
	untrack_pid "$MAPPER"
fi
for call in stat ls df; do
	check "$call fails in time" within 4500 fails_with "timed out" limit "$call" "$WORK/m1/k"
done
check "it can be unmounted" within 4500 unmounts 1
check "all others stop" stop_cluster
check_net_gone

finish
