#!/bin/sh
#
# Checks that .locks shows the holders and waiters of all nodes, even without a
# quorum, and that it shows other users no path.
#
# Usage: lock_list.sh [limits]
#
# With "limits", which needs root, it also checks the limits on entries and on
# memory.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/metrics_lib.sh"
. "$(dirname "$0")/../lib/docs_lib.sh"

need_fuse
[ $# = 0 ] || [ "$(id -u)" = 0 ] || skip_all "only root can change its user"
M1=$WORK/m1
M2=$WORK/m2
READER= # A command that wraps the reader of .locks.

# hold FILE STATEMENT: starts a process, $HOLDER, that opens the file as `f`,
# runs the Python statement and then waits.
hold() {
	python3 -c 'import os, signal, sys
from fcntl import *
f = open(sys.argv[1], "r+")
exec(sys.argv[2])
signal.pause()' "$1" "$2" &
	HOLDER=$!
	track_pid "$HOLDER"
}

release() {
	kill "$1" && poll has_ended "$1" && untrack_pid "$1"
}

# shows MOUNT EXPRESSION: expects the Python expression to hold for .locks.
shows() {
	# shellcheck disable=SC2086 # A list of words.
	limit $READER cat "$1/.locks" >"$WORK/locks" &&
		python3 -c 'import json, sys
text = open(sys.argv[1], encoding="ascii").read()
assert text.replace("\n", "").isprintable()
whole = json.loads(text)
locks = whole["locks"]
print(locks[:3])
sys.exit(not eval(sys.argv[2]))' "$WORK/locks" "$2"
}

# finds_path NAME PYTHON_STRING: locks a file of that name, and expects the path.
finds_path() {
	limit touch "$M1/$1" || return 1
	hold "$M1/$1" "flock(f, LOCK_EX)"
	poll shows "$M1" "[l['path'] for l in locks] == [$2]" &&
		release "$HOLDER" && poll shows "$M1" "locks == []"
}

# Keeps .locks open as another user until the daemon refuses. Closing the files
# ends the refusal.
open_files_are_limited() {
	limit python3 -c 'import errno, os, sys
os.chdir(sys.argv[1])
os.seteuid(65534)
kept = []
try:
    while len(kept) < 200:
        kept.append(os.open(".locks", os.O_RDONLY))
    sys.exit("there is no limit")
except OSError as e:
    assert e.errno == errno.ENFILE and kept, e
open(".health").close()
os.seteuid(0)
open(".locks").close()' "$M1" &&
		poll limit setpriv --reuid 65534 --clear-groups cat "$M1/.locks" >/dev/null
}

must "two nodes start" start_cluster 2 --session-timeout 600s
check "there is no lock" shows "$M1" "whole == dict(
	locks=[], lost=[], truncated=False, used=0, top_uid=None, top_used=0)"
check "a newline, a quote and UTF-8 stay in the path" \
	finds_path "$(printf 'a\n"\\\033\303\251')" "'/a\\n\"\\\\\\x1b\\xe9'"
check_with_binary_argument "invalid UTF-8 is escaped" finds_path "$(printf 'b\377')" "r'/b\\0377'"
check "DEL stays in the path" finds_path "$(printf 'c\177')" "'/c\\x7f'"

check "a private file is created" \
	in_shell sh 'mkdir -m 700 "$1/secret" && : >"$1/secret/f"' "$M1"
INODE=$(limit stat -c %i "$M1/secret/f")
hold "$M1/secret/f" "flock(f, LOCK_EX)"
FIRST=$HOLDER
check "the other node shows the holder" poll shows "$M2" "locks == [dict(
	path='/secret/f', inode=$INODE, kind='flock', type='exclusive', start=0,
	end=None, node='n1', pid=$FIRST, uid=$(id -u), waiting=False, local=False)]"
hold "$M2/secret/f" "lockf(f, LOCK_EX, 5, 10); flock(f, LOCK_SH)"
SECOND=$HOLDER
check "a range and a waiter follow" poll shows "$M1" "locks[1:] == [
	dict(locks[0], kind='fcntl', start=10, end=14, node='n2', pid=$SECOND, local=False),
	dict(locks[0], type='shared', node='n2', pid=$SECOND, local=False, waiting=True)]"
check "they count for their user" shows "$M1" \
	"(whole['used'], whole['top_uid'], whole['top_used']) == (5, $(id -u), 5)"
check "the metric counts the held ones" poll metric_is 1 locks_held "== 2"
check "the documented command shows them" run_documented Locks

if [ "$(id -u)" = 0 ]; then
	chmod 711 "$WORK"
	READER="setpriv --reuid 65534 --regid 65534 --clear-groups"
	check "another user sees the inode but no path" shows "$M1" \
		"[(l['path'], l['inode']) for l in locks] == [(None, $INODE)] * 3"
	READER=
else
	skip "another user sees no path" "it needs root"
fi

check "the holder ends" release "$FIRST"
check "the waiter holds the lock" \
	poll shows "$M1" "[l['waiting'] for l in locks] == [False] * 2"
check "the file is renamed" limit mv "$M1/secret/f" "$M1/g"
check "the path follows" shows "$M1" "locks[0]['path'] == '/g'"

if [ "${1:-}" = limits ]; then
	hold "$M2/g" "for i in range(1000): lockf(f, LOCK_SH, 1, 100 + 2 * i)"
	check "1000 more locks are taken" poll metric_is 1 locks_held "== 1002"
	check "the list is cut" shows "$M1" "len(locks) == 1000 and whole['truncated']"
	check "another user cannot fill the memory" open_files_are_limited
	check "they are released" release "$HOLDER"
	check "the metric falls" poll metric_is 1 locks_held "== 2"
fi

check "the first node stops" stop_node_of 1
check "the second has no quorum" poll metric_is 2 server_has_leader "== 0"
check "it still shows the locks" shows "$M2" "len(locks) == 2"
launch_node 1 --session-timeout 600s --name n2
check "of two nodes with one name, the address is shown" \
	poll shows "$M2" "locks[0]['node'] == '$(address_of 2)'"
check "the first stops again" stop_node_of 1
check "the second is killed" kill_node_of 2
launch_node 1 --session-timeout 600s
check "a restarted node counts the stored locks" poll metric_is 1 locks_held "== 2"
check "it stops" stop_node_of 1

finish
