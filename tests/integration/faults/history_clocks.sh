#!/bin/sh
#
# Checks that wrong clocks neither erase the history nor select a wrong tree.

# shellcheck source=tests/integration/lib/lib.sh
. "$(dirname "$0")/../lib/lib.sh"
# shellcheck source=tests/integration/lib/cluster_lib.sh
. "$(dirname "$0")/../lib/cluster_lib.sh"
# shellcheck source=tests/integration/lib/history_lib.sh
. "$(dirname "$0")/../lib/history_lib.sh"

need_fuse
need_own_clocks
M1=$WORK/m1 M2=$WORK/m2

# rescan NAME: waits until both nodes have pruned, which a new point makes them.
rescan() {
	limit mkdir "$M1/.rev/$1" && poll is 1 status_field 1 history-points &&
		poll is 1 status_field 2 history-points &&
		limit rmdir "$M1/.rev/$1" && poll is 0 status_field 1 history-points &&
		poll is 0 status_field 2 history-points
}

both_have_the_past() {
	holds "$M1/.rev/$first/app/key" one && holds "$M2/.rev/$first/app/key" one
}

check "two nodes start" start_cluster 2
check "a file is written" in_shell sh 'mkdir "$1/app" && echo one >"$1/app/key"' "$M1"
first=$(limit cat "$M1/.revision")
check "and changed" in_shell sh 'echo two >"$1/app/key"' "$M1"
before=$(limit cat "$M1/.revision")

check "a member stops" stop_node_of 2
set_clock_error 2 $((30 * DAY))
launch_node 2
check "it starts 30 days ahead" node_serves 2
check "it prunes" rescan ahead
check "and drops nothing" both_have_the_past
set_clock_error 2 0

then=$(date +%FT%T.%N)
check "it takes the lead" lead_with_clock_error 2 -3600
check "a tree is removed an hour behind" limit rm -r "$M1/app"
check "files get the leader's time" in_shell sh \
	'[ "$(stat -c %Y "$1")" -lt $(($(date +%s) - 3000)) ]' "$M1"
after=$(limit cat "$M1/.revision")
check "a time before that fits two trees" fails_with "No data" limit ls "$M1/.rev/$then"
check "the refusal names both" grep -E "\b$before\b.*\b$after\b" "$M1/.error"
check "revert refuses it too" exits_with 1 "$after" \
	limit "$HUFFCTL" revert "$M1/app" --yes --to "$then"
check "log --since lists the removal" in_shell sh \
	'"$1" log --since 10m "$2" | grep "delete  app/key"' "$HUFFCTL" "$M1"

set_clock_error 2 $((-30 * DAY))
check "the leader writes 30 days behind" in_shell sh \
	'for i in $(seq 10); do echo "$i" >"$1/other"; done' "$M1"
check "both prune" rescan behind
check "and drop nothing" both_have_the_past

set_clock_error 2 $((30 * DAY))
check "it writes 30 days ahead" in_shell sh 'echo ahead >"$1/other"' "$M1"
set_clock_error 2 0
check "and then with the right time" in_shell sh 'echo right >"$1/other"' "$M1"
then=$(date +%FT%T.%N)
check "and once more" in_shell sh 'echo last >"$1/other"' "$M1"
check "later times are exact again" holds "$M1/.rev/$then/other" right
check "the removal is undone" limit "$HUFFCTL" revert "$M2/app" --yes --to "$before"
check "the file is back" holds "$M1/app/key" two

check "the nodes stop" stop_cluster
finish
