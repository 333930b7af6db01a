#!/bin/sh
#
# Checks that wrong clocks neither erase the history nor select a wrong tree.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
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

must "two nodes start" start_cluster 2
check "a file is written" in_shell sh 'mkdir "$1/app" && echo one >"$1/app/key"' "$M1"
first=$(limit cat "$M1/.revision")
since=$(date +%FT%T.%N)
check "the file is changed" in_shell sh 'echo two >"$1/app/key"' "$M1"
before=$(limit cat "$M1/.revision")

check "a member stops" stop_node_of 2
set_clock_error 2 $((30 * DAY))
launch_node 2
check "it starts 30 days ahead" node_serves 2
check "it prunes" rescan ahead
check "a clock that is 30 days ahead drops no history" both_have_the_past
set_clock_error 2 0

late=$(date +%FT%T.%N)
check "it takes the lead" lead_with_clock_error 2 -3600
check "a tree is removed an hour behind" limit rm -r "$M1/app"
check "files get the leader's time" in_shell sh \
	'[ "$(stat -c %Y "$1")" -lt $(($(date +%s) - 3000)) ]' "$M1"
after=$(limit cat "$M1/.revision")
check "a time before that fits two trees" fails_with "No data" limit ls "$M1/.rev/$late"
check "the refusal names both" grep "revision $before and revision $after" "$M1/.error"
check "the first can be asked for" holds "$M1/.rev/$late@first/app/key" two
check "revert refuses such a time" exits_with 1 "revision $first and revision $after" \
	limit "$HUFFCTL" revert "$M1/app" --yes --to "$since"
check "forget refuses a time that fits two trees" exits_with 1 "revision $first and revision $after" \
	limit "$HUFFCTL" history forget --mount "$M1" --before "$since"
check "log --since lists the removal" in_shell sh \
	'"$1" log --since 10m "$2" | grep "delete  app/key"' "$HUFFCTL" "$M1"

set_clock_error 2 $((-30 * DAY))
check "the leader writes 30 days behind" in_shell sh \
	'for i in $(seq 10); do echo "$i" >"$1/other"; done' "$M1"
check "both prune" rescan behind
check "the pruning on both nodes drops no history" both_have_the_past

set_clock_error 2 $((30 * DAY))
check "it writes 30 days ahead" in_shell sh 'echo ahead >"$1/other"' "$M1"
set_clock_error 1 60
set_clock_error 2 60
check "a minute later, the clocks agree" in_shell sh 'echo right >"$1/other"' "$M1"
then=$(date -d '+1 minute' +%FT%T.%N)
check "a second write follows with agreeing clocks" in_shell sh 'echo last >"$1/other"' "$M1"
check "later times are exact again" holds "$M1/.rev/$then/other" right
check "log --since omits nothing" is $(($(limit cat "$M1/.revision") - first)) \
	in_shell sh '"$1" log --since "$3" "$2" | wc -l' "$HUFFCTL" "$M1" "$since"
check "the removal is undone" limit "$HUFFCTL" revert "$M2/app" --yes --to "$before"
check "the file is back" holds "$M1/app/key" two

# With this clock, the history reaches back to the start of the day.
set_clock_error 1 "$DAY"
check "mkdir -p makes no point for today, and fails" fails_with "Invalid" \
	limit mkdir -p "$M1/.rev/$(date -d '+1 day 1 minute' +%F)"
check "with the rule" grep "no digit" "$M1/.error"
check "the start of that day is readable" \
	holds "$M1/.rev/$(date -d '+1 day' +%F)T00:00:00/other" last

check "the nodes stop" stop_cluster
finish
