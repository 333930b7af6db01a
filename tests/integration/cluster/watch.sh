#!/bin/sh
#
# Tests .watch and .revision on three nodes.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/watch_lib.sh"

need_fuse
M1=$WORK/m1 M2=$WORK/m2 M3=$WORK/m3

# Node 3 stops with a descriptor open, and a daemon does not free those at exit.
prefix_of() {
	[ "$1" != 3 ] || echo env LSAN_OPTIONS=detect_leaks=0
}

change_everywhere() {
	in_shell sh 'mkdir "$1/etc" && echo 1 >"$2/etc/a" && echo 2 >"$3/etc/a" &&
		chmod 600 "$1/etc/a" && mv "$2/etc/a" "$2/b c" && rm "$3/b c" &&
		mkdir "$1/$(printf "x\n9 delete \377\\\\")"' "$M1" "$M2" "$M3"
}

expected_lines() {
	n=$1
	for event in "create etc" "create etc/a" "modify etc/a" "attrib etc/a" \
		"moved_from etc/a" "moved_to b c" "delete b c" \
		'create x\00129 delete \0377\0134'; do
		n=$((n + 1))
		printf '%s %s\n' "$n" "$event"
	done
}

has_expected_lines() {
	reports "$1" "$(tail -n 1 "$WORK/expected")" &&
		diff "$WORK/expected" "$WORK/lines$1"
}

# reader_ends_by SIGNAL STATUS: signals a cat that is blocked in a read.
reader_ends_by() {
	follow 2 env --default-signal cat && limit touch "$M1" &&
		reports 2 "$(revision_at 1) attrib ." && kill "-$1" "$READER" &&
		poll has_ended "$READER" || return 1
	wait "$READER"
	[ "$?" = "$2" ]
}

must "three nodes start" start_cluster 3
expected_lines "$(revision_at 1)" >"$WORK/expected"
check "cat reads at node 1" follow 1
AT_ONE=$READER
check "a shell loop reads at node 2" follow 2 sh -c \
	'while read -r line; do printf "%s\n" "$line"; done'
LOOP=$READER
check "cat reads at node 3" follow 3
AT_THREE=$READER
check "every node makes changes" change_everywhere
for i in 1 2 3; do
	check "node $i reports them in order" has_expected_lines "$i"
done
check "the shell loop is ended" kill "$LOOP"
check "the metrics count the watcher, besides that of inotify" \
	limit grep -qx "huffleraft_watchers 2" "$M1/.metrics"
check "it is ended" kill "$AT_ONE"
check "the metrics no longer count an ended watcher" \
	poll limit grep -qx "huffleraft_watchers 1" "$M1/.metrics"
check ".watch and .revision are not listed" lacks "watch|revision" limit ls -a "$M1"
check ".revision cannot be written" \
	fails_with "Permission denied" in_shell sh 'echo 1 >"$1"' "$M1/.revision"

for name in open_is_linearizable polls is_a_stream signal_interrupts \
	readers_share_a_descriptor; do
	check "$name" watch_case "$name" 2 1
done
check "a reader resumes" watch_case resumes 2 2
check ".error explains a bad request" \
	limit grep 'resume /.watch: the only valid request' "$M2/.error"
check "Ctrl-C ends a reader" reader_ends_by INT 130
check "kill -9 ends a reader" reader_ends_by KILL 137
check "a slow reader gets a gap" watch_case slow_reader_gets_a_gap 2 2
check "the metrics count the gaps" \
	limit grep -qx "huffleraft_watch_gaps_total 2" "$M2/.metrics"

if [ "$(id -u)" = 0 ]; then
	chmod 755 "$WORK"
	check "another user reads .revision" \
		is "$(revision_at 1)" as_nobody cat "$M2/.revision"
	check "another user cannot read .watch" \
		fails_with "Permission denied" as_nobody cat "$M2/.watch"
	check "not even with a capability" fails_with "Permission denied" \
		as_nobody --inh-caps +dac_read_search \
		--ambient-caps +dac_read_search cat "$M2/.watch"
else
	skip "permissions" "not root"
fi

LAST=$(revision_at 3)
check "a node with a blocked reader stops" stop_node_of 3
check "the reader ends" poll has_ended "$AT_THREE"
check "it has got an error" grep "not connected" "$WORK/errors3"
launch_node 3
check "the node starts again" node_serves 3
check "forgotten revisions are too old there" \
	is "$LAST gap too-old" first_line_from 3 "$LAST"
check "a change is made" limit touch "$M1"
check "a reader that had seen everything resumes without a gap" \
	is "$((LAST + 1)) attrib ." first_line_from 3 $((LAST + 1))
check "the nodes stop" stop_cluster

finish
