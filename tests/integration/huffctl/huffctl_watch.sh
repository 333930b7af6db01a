#!/bin/sh
#
# Tests huffctl watch: its filter, its output, its COMMAND, and how it resumes.
#
# Usage: huffctl_watch.sh [no_quorum]
#
# With "no_quorum", it also waits for a node to notice the loss of its quorum.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/background_lib.sh"

need_fuse
M1=$WORK/m1
M2=$WORK/m2
ODD=$(printf ' a\n\033\\b\177\303\251 ')

revision() {
	limit cat "$M1/.revision"
}

# watch NAME ARGUMENT...: watches from the next revision, however late it starts.
watch() {
	watcher=$1
	shift
	background "$watcher" "$HUFFCTL" watch --from "$(($(revision) + 1))" "$@"
}

# change SCRIPT [ARGUMENT...]: runs a script in the root of node 1.
change() {
	commands=$1
	shift
	in_shell sh "cd \"\$1\" && shift && $commands" "$M1" "$@"
}

# lines NAME: prints the output without revisions, on one line.
lines() {
	grep -v 'quorum$\|does not exist' "$WORK/$1.out" | cut -d ' ' -f 2- | paste -sd ,
}

restores_names() {
	while read -r _ _ path; do
		printf '%b/' "$path"
	done <"$WORK/odd.out"
}

json_is_exact() {
	python3 -c 'import base64, json, sys
a, b = [json.loads(line) for line in open(sys.argv[1], encoding="ascii")]
assert a == {"revision": b["revision"] - 1, "op": "create", "path": "odd/" + sys.argv[2]}, a
assert base64.b64decode(b["path_base64"]) == b"odd/x\xff", b' "$WORK/json.out" "$ODD"
}

runs() {
	grep -c '^run ' "$WORK/$1.out"
}

has_run_again() {
	[ "$(runs "$1")" -ge 2 ]
}

test_no_quorum() {
	check "node 2 gets a short timeout" eval \
		'stop_node_of 2 && launch_node 2 --request-timeout 3s && node_serves 2'
	background cut "$HUFFCTL" watch "$M2/cut" -- sh -c "$GATED" "$WORK/gate2"
	watch witness "$M2/cut"
	check "COMMAND is running" prints cut "^run"
	change 'mkdir cut'
	check "a change arrives" prints witness "create cut"
	check "the quorum is lost" stop_node_of 1
	check "a notice passes the filter" prints witness "offline no-quorum"
	rmdir "$WORK/gate2"
	check "the other watcher has it too" prints cut "offline no-quorum"
	check "a new watcher fails" exits_with 75 "voters reachable" \
		limit "$HUFFCTL" watch "$M2"
	background waiting "$HUFFCTL" watch --wait "$M2" -- echo "run "
	check "unless it is told to wait" prints waiting "waiting: .*voters reachable"
	check "a put fails" exits_with 75 "not applied" \
		limit "$HUFFCTL" put "$M2/key" </dev/null
	check "COMMAND waits" is 1 runs cut
	launch_node 1
	check "until the quorum is back" poll has_run_again cut
	check "the new watcher starts when the quorum is back" prints waiting "^run"
	check "node 1 serves" node_serves 1
}

background early "$HUFFCTL" watch --wait "$M2/early" -- echo "run "
check "--wait waits for the mount" prints early "^huffctl: waiting: .*not inside"
check "--wait does not wait after a usage error" exits_with 2 "needs a value" \
	limit "$HUFFCTL" watch --wait --mount ""
must "two nodes start" start_cluster 2
check "the watcher starts once its node has joined" prints early "^run"
change 'mkdir early'
check "a watcher that waited for the join reports changes" prints early "create early$"
check "until it is stopped" ends_on early TERM 143

# ---- Output -----------------------------------------------------------

first=$(($(revision) + 1))
watch filter "$M2/app/conf"
change 'mkdir app app/conf app/conf2 app/conf/a && mv app old'
check "a path that does not exist yet is watched" prints filter moved_from
check "with its subtree and moved parents" \
	is "create app/conf,create app/conf/a,moved_from app" lines filter
check "SIGINT ends it" ends_on filter INT 130
check "--from is inclusive, and a closed pipe ends huffctl" is "$first create app" \
	in_shell sh '"$1" watch --mount "$2" --from "$3" | head -n 1' \
	"$HUFFCTL" "$M2" "$first"
check "lost output is an error" exits_with 1 "standard output" \
	in_shell sh '"$1" watch "$2" --from 0 >/dev/full' "$HUFFCTL" "$M2"

change 'mkdir odd'
watch odd "$M2/odd"
watch json --json "$M2/odd"
change 'mkdir "odd/$1" "odd/$(printf "x\377")"' "$ODD"
check "odd names arrive" eval 'prints odd odd/x && prints json base64'
check "read and printf restore them" is "odd/$ODD/odd/$(printf 'x\377')/" restores_names
check "JSON has them exactly" json_is_exact

background future "$HUFFCTL" watch --json --from 999999999 "$M2/none"
check "a revision of another cluster is a gap" \
	prints future "^\{\"revision\":$(revision),\"op\":\"gap\",\"reason\":\"other-history\"\}$"

change 'ln -s odd link'
background link "$HUFFCTL" watch "$M2/link/file"
check "a symbolic link in PATH causes a warning" \
	prints link "$M2/link is a symbolic link"

# ---- COMMAND ----------------------------------------------------------

# Each run waits until the test removes its file, and fails if it overlaps.
GATED='mkdir "$0" || echo overlap
	ls -l /proc/$$/fd | grep "\.watch"
	echo "run $HUFFLERAFT_REVISION"
	while [ -e "$0" ]; do sleep 0.02; done'
change 'mkdir hook'
start=$(revision)
background hook "$HUFFCTL" watch "$M2/hook" -- sh -c "$GATED" "$WORK/gate"
check "COMMAND runs at the start" prints hook "^run $start$"
watch burst "$M2/hook"
change 'mkdir hook/1 hook/2 hook/3'
check "node 2 has a burst of changes" prints burst hook/3
rmdir "$WORK/gate"
check "COMMAND runs again after them" prints hook "^run $(revision)$"
check "once" is 2 runs hook
check "alone, and without .watch" not grep -E 'overlap|\.watch' "$WORK/hook.out"
check "SIGTERM ends huffctl" ends_on hook TERM 143
check "SIGTERM ends COMMAND too" not pgrep -f "$WORK/gate"

background slow "$HUFFCTL" watch "$M2" -- sh -c \
	'trap "echo signalled" TERM; echo ready; while [ ! -e "$0" ]; do sleep 0.02; done' \
	"$WORK/release"
check "COMMAND may handle the signal" \
	eval 'prints slow ready && send slow TERM && prints slow signalled'
check "huffctl waits for it" not has_ended "$(cat "$WORK/slow.job")"
check "until a second signal" ends_on slow TERM 143
: >"$WORK/release"

watch words "$M2/words" -- printf 'run %s|' '$HOME; *' --json
change 'mkdir words'
check "COMMAND gets its words unchanged" prints words '^run \$HOME; \*\|run --json\|$'
check "with --from it does not run at the start" is 1 runs words
check "a missing COMMAND is an error" exits_with 1 "cannot run $WORK/none" \
	limit "$HUFFCTL" watch "$M2" -- "$WORK/none"
check "an empty COMMAND is an error" exits_with 2 "COMMAND is missing" \
	limit "$HUFFCTL" watch "$M2" --

# ---- Restarts ---------------------------------------------------------

change 'mkdir live && echo 1 >live/value'
watch resumed "$M2/live"
background reader env -C "$M2/live" "$HUFFCTL" watch value -- sed 's/^/value /' value
background failing "$HUFFCTL" watch "$M2/none" -- sh -c 'echo "run "; exit 3'
check "COMMAND runs in the working directory" prints reader "^value 1$"
check "a failure is reported" prints failing "sh exited with status 3"
change 'mkdir live/1'
check "a watcher is running" prints resumed "create live/1"
background overlapping "$HUFFCTL" watch "$M2/none" -- sh -c "$GATED" "$WORK/gate3"
check "a run is in progress" prints overlapping "^run"

check "a watched daemon stops" stop_node_of 2
check "the watched daemon unmounts" not is_mounted "$M2"
check "the watcher says so" prints resumed "offline no-daemon"
check "the daemon returns" eval 'launch_node 2 && node_serves 2'
check "the watcher too" prints resumed "online daemon"
check "a failed COMMAND is repeated" poll has_run_again failing
rmdir "$WORK/gate3"
check "a COMMAND that may have seen no mount is repeated" poll has_run_again overlapping
change 'echo 2 >live/value && mkdir live/2'
check "the working directory is in the new mount" prints reader "^value 2$"
check "events continue" prints resumed "create live/2"
check "without a gap or a repeat" \
	is "create live/1,offline no-daemon,online daemon,modify live/value,create live/2" \
	lines resumed

check "the history is forgotten" \
	in_shell sh 'cat "$1/.revision" >"$1/.ctl/forget"' "$M2"
background old "$HUFFCTL" watch --from "$first" "$M2/none" -- echo "run "
check "an older revision gives a gap" prints old "^[0-9]+ gap too-old$"
check "a gap runs COMMAND" prints old "^run"

watch behind "$M2/missed" -- echo "run "
change 'mkdir missed'
check "a watcher is paused" \
	eval 'prints behind "^run" && freeze "$(cat "$WORK/behind.job")"'
change 'mkdir missed/1'
check "its daemon is killed and returns" \
	eval 'kill_node_of 2 && launch_node 2 && node_serves 2'
send behind CONT
check "a missed event comes from the history" prints behind "create missed/1"
check "a missed event runs COMMAND" poll has_run_again behind

check "node 2 becomes read-only" \
	eval 'stop_node_of 2 && launch_node 2 -o ro && node_serves 2'
background ro "$HUFFCTL" watch "$M2/ro" -- echo "run "
check "a watcher starts there" prints ro "^run"
change 'mkdir ro'
check "a watcher on a read-only mount gets events" prints ro "create ro$"
check "without a gap" not grep gap "$WORK/ro.out"
background ro_from "$HUFFCTL" watch --from "$(revision)" "$M2/ro"
check "resuming there gives a gap" prints ro_from "^$(revision) gap read-only$"

# ---- Changes elsewhere ------------------------------------------------

reads() {
	limit awk '/fuse_ops_total\{op="read"/ { n += $2 } END { print n + 0 }' "$WORK/m3/.metrics"
}

# Each read of the daemon is a wake-up of the watcher. A report of skipped events
# causes one every ten seconds, and .metrics takes some reads too.
is_not_woken() {
	before=$(reads)
	change 'for i in $(seq 40); do echo "$i" >unrelated; sleep 0.02; done' &&
		woken=$(($(reads) - before)) && echo "$woken reads" && [ "$woken" -le 10 ]
}

start_learner() {
	launch_node 3 --keep-mount --learner --join "$(address_of 1)" "$@" && node_serves 3
}

# A change that node 3 has not applied would be a gap after its restart, and rightly so.
change_elsewhere() {
	change 'touch unrelated' && node_reads 3
}

must "the history is off" ctl_on 1 config set history-retention 0 --yes
must "a third node joins" start_learner
watch calm "$WORK/m3/calm"
must "a watcher of a quiet path starts" eval 'change "mkdir calm" && prints calm "create calm"'
check "changes elsewhere do not wake it" is_not_woken
must "its node is reloaded" ctl_on 3 reload
check "changes elsewhere do not wake it after a reload" poll is_not_woken
must "its node restarts" eval 'change_elsewhere && stop_node_of 3 && start_learner'
must "the watcher is back" prints calm "online daemon"
must "its node is reloaded, and restarts" \
	eval 'change_elsewhere && ctl_on 3 reload && stop_node_of 3 && start_learner'
must "the watcher is back again" poll is 2 grep -c "online daemon" "$WORK/calm.out"
check "it reports the next change" eval 'change "rmdir calm" && prints calm "delete calm"'
check "skipped events cause no gap at a restart without the history" lacks gap cat "$WORK/calm.out"
must "its node becomes read-only" eval 'stop_node_of 3 && start_learner -o ro'
must "the watcher is back there" poll is 3 grep -c "online daemon" "$WORK/calm.out"
check "changes elsewhere do not wake a watcher on a read-only mount" is_not_woken
must "the read-only node restarts" eval 'change_elsewhere && stop_node_of 3 && start_learner -o ro'
must "the watcher is back once more" poll is 4 grep -c "online daemon" "$WORK/calm.out"
check "it reports the next change there" eval 'change "touch calm" && poll is 2 grep -c "create calm" "$WORK/calm.out"'
check "skipped events cause no gap on a read-only mount" lacks gap cat "$WORK/calm.out"
check "it ends" ends_on calm TERM 143
must "the third node stops" stop_node_of 3

[ "${1:-}" != no_quorum ] || test_no_quorum

# No signal ends a request that the daemon has accepted, as during a reconnect.
has_reconnected() {
	limit touch "$M1/live/value" && grep "attrib live/value" "$WORK/resumed.out"
}
check "an earlier watcher has reconnected" poll has_reconnected
change 'mkdir live/last'
check "it has read all events" prints resumed "create live/last"
check "the reconnected watcher waits for more events" poll grep poll "/proc/$(cat "$WORK/resumed.job")/wchan"
check "the daemon freezes" freeze "$(pid_of 2)"
# Like the freezer of a container, SIGSTOP interrupts the wait, and needs its end.
check "a watcher can be frozen after its daemon" freeze "$(cat "$WORK/resumed.job")"
send resumed CONT
check "a signal still ends a watcher" ends_on resumed TERM 143
kill -CONT "$(pid_of 2)"
# Node 2 goes first: a reconnecting watcher's open would wait there for a quorum.
check "the nodes stop" eval 'stop_node_of 2 && stop_node_of 1'
check "a signal ends an offline watcher" ends_on reader HUP 129

finish
