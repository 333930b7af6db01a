#!/bin/sh
#
# Tests the stored settings read-mode and without-quorum: who follows them, and
# what gets a local answer. faults/without_quorum.sh tests the timing.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse
M=$WORK/m2
STRICT=$WORK/m3
SHORT="--request-timeout $((2 + TIME_FACTOR))s"

# shellcheck disable=SC2086 # A list of words.
set_up() {
	start_cluster 1 && mkdir "$WORK/tree" &&
		in_shell sh 'cd "$1" && mkdir app empty && echo v | tee app/key >lock &&
			ln -s key app/link && ln -s ../.. app/logs && cp /bin/bash app/bash &&
			setfattr -n user.a -v b app/key' "$WORK/m1" &&
		join_node 2 $SHORT || return 1
	launch_node 3 $SHORT --learner --join "$(address_of 1)" \
		--read-mode quorum --without-quorum fail
	node_serves 3
}

holds_lease() {
	holds "$M/app/key" v && is held status_field 2 lease
}

# shows MOUNT PATTERN: searches the output of huffctl config.
shows() {
	limit "$HUFFCTL" config --mount "$1" | grep -E "$2"
}

must "two voters and a learner start" set_up
check "an unknown mode is refused" exits_with 2 "fail or read-only" \
	ctl_on 2 config set without-quorum yes
check "lease mode is stored" ctl_on 2 config set read-mode lease
check "a node takes a lease without a reload" poll holds_lease
check "config shows the stored mode" shows "$M" "read-mode\s+lease\s+cluster"
check "a node's own mode wins" shows "$STRICT" "read-mode\s+quorum\s+option of n3"
check "lease mode is unset" ctl_on 2 config unset read-mode
check "the node gives up its lease" poll not holds_lease
check "read-only is stored" ctl_on 2 config set without-quorum read-only
check "the learner has the setting" node_serves 3

exec 7<"$M/lock" 8<>"$M/app/key"
check "a lock is taken" limit flock 7
check "the other voter is killed" kill_node_of 1
check "a file is read through a link" holds "$M/app/link" v
check "a tree is copied with its attributes" limit cp -a "$M/app" "$WORK/copy"
check "a program runs" limit "$M/app/bash" -c :
check "a missing file is missing" fails_with "No such file" limit cat "$M/none"
check "a file outside is written through a link" in_shell sh 'echo line >>"$1/app/logs/out"' "$M"
for change in 'echo new >app/key' ': >app/key' ': >app/new' \
	'rmdir empty' 'chmod 600 app/key' 'flock -n app/key true'; do
	check "\"$change\" fails" fails_with "Read-only" in_shell sh "cd \"\$1\" && $change" "$M"
done
check_if_inspectable "unlink of a missing file is refused" \
	fails_with "Read-only" limit unlink "$M/none"
for proof in 'dd <&7' 'dd <&8' 'cat .revision' 'cat .snapshot' \
	'getfattr -n user.huffleraft.fence lock'; do
	check "\"$proof\" gets no local answer" fails_with "[Tt]imed out" \
		in_shell sh "cd \"\$1\" && $proof" "$M"
done
exec 7<&- 8<&-
check "an import without changes fails" fails_with "leader|quorum" ctl_on 2 import "$WORK/tree" "$M/empty"
check "a revert fails" fails_with "leader|quorum" ctl_on 2 revert "$M/app" --to 1s --yes
check "huffctl lock starts nothing" fails_with "leader|quorum" ctl_on 2 lock --no-wait "$M/lock" -- true
check "huffctl lock does not take a lost quorum for a held lock" exits_with 75 quorum \
	ctl_on 2 lock --timeout 0.1s --busy-status 0 "$M/lock" -- true

check ".health says since when" limit grep '^stale-reads: .* since 2' "$M/.health"
check "huffctl status says since when" exits_with 0 "read-only since 2" ctl_on 2 status
check "a metric says since when" limit grep 'stale_reads_since_seconds [1-9]' "$M/.metrics"
check "the daemon logs the start once" poll is 1 grep -c stale-reads-began "$WORK/n2.log"
check "a node that has chosen to fail does" fails_with "timed out" limit ls "$STRICT"
check "its .error names the setting" limit grep without-quorum "$STRICT/.error"
check "its doctor names the setting" fails_with without-quorum \
	limit "$HUFFCTL" doctor --mount "$STRICT"

launch_node 1
check "stale reads end with the outage" poll grep stale-reads-ended "$WORK/n2.log"
check "changes work again" poll in_shell sh 'echo new >"$1/app/key"' "$M"
check "the nodes stop" stop_cluster
finish
