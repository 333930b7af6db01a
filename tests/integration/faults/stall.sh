#!/bin/sh
#
# Tests hung disks and lost quorum. Calls that queue behind a kernel inode lock
# must all end within about one request timeout. .health must name the cause on
# every node that cannot serve, and the nodes must recover by themselves.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/bad_disks_lib.sh"

need_fuse
need_bad_disk

NODE_OPTIONS="--request-timeout 3s"
BOUND=5500 # Milliseconds; less than two timeouts.

# freeze_disk I...: makes the disks of these nodes hang.
freeze_disk() {
	for i in "$@"; do
		: >"$WORK/slow$i"
	done
}

# health_matches I PATTERN: matches node I's .health.
health_matches() {
	limit grep -E -- "$2" "$WORK/m$1/.health"
}

# five_fail I COMMAND: runs five instances at once on node I and expects all to
# fail in time. In the command, $1 is the directory d and $i the instance.
five_fail() {
	within "$BOUND" in_shell bash "for i in 1 2 3 4 5; do
		($2) 2>\$2.\$i &
	done; wait" "$WORK/m$1/d" "$WORK/errors" &&
		cat "$WORK"/errors.[1-5] | tee "$WORK/errors" &&
		is 5 grep -cE "timed out|Read-only file system" "$WORK/errors"
}

# Succeeds if no directory exists whose mkdir failed with EROFS.
refused_are_absent() {
	sed -n "s/.*‘\(.*\)’: Read-only file system/\1/p" "$WORK/errors" >"$WORK/refused"
	[ -s "$WORK/refused" ] || return 1
	while read -r path; do
		fails_with "No such file" limit stat "$path" || return 1
	done <"$WORK/refused"
}

# recovers I...: releases all disks and waits until these nodes take writes.
recovers() {
	rm -f "$WORK"/slow[123]
	for i in "$@"; do
		poll holds "$WORK/m$i/.health" ok &&
			poll in_shell sh 'echo v >"$1"' "$WORK/m$i/d/k" || return 1
	done
}

first_leads() {
	in_shell sh 'echo n1 >"$1"' "$WORK/m1/.leader" && node_is 1 leader
}

must "one node starts" start_cluster 1
check "a key is written" in_shell sh 'mkdir "$1" && echo v >"$1/k"' "$WORK/m1/d"
freeze_disk 1
check "five appends fail in time" five_fail 1 'echo v >>"$1/k"'
check "reads still work" holds "$WORK/m1/d/k" v
check "the log has the stall" poll grep -q "warning stalled " "$WORK/n1.log"
check "it recovers" recovers 1
check "the log has the end" poll grep -q "info stall-ended " "$WORK/n1.log"
freeze_disk 1
check "five mkdir fail in time" five_fail 1 'mkdir "$1/a$i"'
check "it recovers" recovers 1
check "a mkdir that got EROFS is not applied" refused_are_absent

must "a second node joins" join_node 2
must "a third node joins" join_node 3
check "all are connected" all_connected 1 2 3

check "n1 leads" poll first_leads
freeze_disk 2 3
check "frozen majority: five mkdir fail in time" five_fail 1 'mkdir "$1/b$i"'
check "the leader reports it" health_matches 1 "^stalled: "
check "reads still work there" holds "$WORK/m1/d/k" v
check "all recover" recovers 1 2 3
check "a mkdir that got EROFS is not applied" refused_are_absent

check "n1 leads" poll first_leads
freeze_disk 1
check "frozen leader: the followers commit without it" \
	in_shell sh 'mkdir "$1/c"' "$WORK/m2/d"
# With both followers, it would hand over; see hung_leader.sh.
check "one follower stops" stop_node_of 3
check "it reports its disk" poll health_matches 1 "^slow-disk: "
check "an idle follower reports it too" \
	poll health_matches 2 "^stalled: the leader's disk"
check "five mkdir fail in time while the leader's disk hangs" five_fail 2 'mkdir "$1/d$i"'
check "that follower reports it" health_matches 2 "^stalled: "
launch_node 3
check "all recover" recovers 1 2 3

check "n1 leads" poll first_leads
freeze_disk 3
check "frozen follower: the others write" in_shell sh 'echo v >"$1"' "$WORK/m1/d/k"
check "five lookups in the root fail in time" five_fail 3 'mkdir "${1%/d}/e$i"'
check "it reports that it is behind" \
	health_matches 3 "^stalled: .*applied nothing"
check "the leader is ok" holds "$WORK/m1/.health" ok
check "all recover" recovers 1 2 3

# A new term makes the node save its vote, which blocks its event loop.
check "n1 leads" poll first_leads
freeze_disk 3
check "n2 takes over" poll in_shell sh 'echo n2 >"$1"' "$WORK/m1/.leader"
check "frozen vote: .health reports it" poll health_matches 3 "^blocked: "
check "five lookups fail in time" five_fail 3 'cat "$1/f$i"'
check "five mkdir fail in time" five_fail 3 'mkdir "$1/f$i"'
check "all recover" recovers 1 2 3

check "n1 leads" poll first_leads
check "the others stop answering" freeze "$(pid_of 2)" "$(pid_of 3)"
check "no quorum: five mkdir fail in time" five_fail 1 'mkdir "${1%/d}/g$i"'
check "five lookups fail in time" five_fail 1 'cat "${1%/d}/g$i"'
kill -CONT "$(pid_of 2)" "$(pid_of 3)"
check "all recover" recovers 1 2 3
check "all stop" stop_cluster

finish
