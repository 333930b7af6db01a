#!/bin/sh
#
# Checks that an integration test keeps its nodes' logs if it fails, and only then.
# Also checks that a command without an answer fails the test, however it is negated.

. "$(dirname "$0")/../lib/lib.sh"

need_fuse
export LIB="${0%/*}/../lib"
KEPT=$WORK/kept

# inner_test COMMANDS: runs a test with two nodes, and one log in a subdirectory.
inner_test() {
	rm -rf "$KEPT"
	limit env KEPT_LOGS="$KEPT" sh -c '. "$LIB/lib.sh" && . "$LIB/cluster_lib.sh" && must nodes start_cluster 2 &&
		mkdir "$WORK/sub" && echo line | tee "$WORK/sub/node.log" >"$WORK/m1/key.log" && eval "$1"' inner "$1"
}

keeps_logs() {
	fails_with "The logs are in $KEPT/inner-" inner_test "$1" &&
		grep " node-started " "$KEPT"/*/n1.log && grep " node-started " "$KEPT"/*/n2.log &&
		grep line "$KEPT"/*/sub/node.log &&
		is "" find "$KEPT" -type f ! -name 'n[12].log' ! -name node.log
}

check "a failed check keeps the logs, and nothing else" keeps_logs 'check wrong false; stop_cluster; finish'
check "a failure beside a hung mount keeps the logs" keeps_logs 'freeze "$(pid_of 1)"; must wrong false'
must "a test passes" inner_test 'check stop stop_cluster; finish'
check "a test that passes keeps nothing" test ! -e "$KEPT"

# bare_test COMMANDS: runs a test without a node.
bare_test() {
	limit env KEPT_LOGS="$KEPT" sh -c '. "$LIB/lib.sh" && ulimit -c 0 && eval "$1"; check runs true; finish' inner "$1"
}

# Each line has the expected message, and the commands.
while IFS='|' read -r message commands; do
	check "a test fails with: $commands" exits_with 1 "$message" bare_test "$commands"
done <<-'END'
	no result after 1 s|CALL_LIMIT=1; limit sleep 99 | cat
	exit status 134|(limit sh -c 'kill -ABRT $$') || true
	exit status 127|limit no-such-program | cat
	exit status 127|fails no-such-program || true
	exit status 139|check - fails_with said sh -c 'echo said; kill -SEGV $$'
	neither yes nor no|check - not grep x "$WORK/none"
	neither yes nor no|check - not holds "$WORK/none" value
	neither yes nor no|check - not exits_with 0 text false
	not ok 1|check - lacks x false
	not ok 1|check - lacks x echo x
	not ok 1|check - hides x /dev/null /dev/null
	not ok 1|check - is_same "" true
	not ok 1|check - does_not_answer 9 false
	not ok 1|echo "runtime error:" >"$NODE_LOG"; clear_logs "$NODE_LOG"; check - sanitizers_are_silent
END
check "a real no, a kill and an expected status fail no test" bare_test '
	check - not grep x /dev/null; check - lacks x echo y; check - is_absent "$WORK/none"
	check - fails limit timeout 0.01 sleep 9; check - fails in_shell sh "kill -KILL \$\$"
	check - exits_with 127 "No such file" limit no-such-program'
check "a node that dies unnoticed fails the test" exits_with 1 "n2.pid has died" inner_test '
	kill -KILL "$(pid_of 2)" && poll has_ended "$(pid_of 2)"; check - is_absent "$WORK/m2/none"; finish'
check "a file is not absent from a dead mount" grep "^# cannot tell whether" "$WORK/captured"
finish
