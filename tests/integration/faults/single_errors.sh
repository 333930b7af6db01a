#!/bin/sh
#
# Makes one allocation or call fail, and checks that the program reports that
# instead of going on with a wrong result.
#
# Usage: single_errors.sh [SCENARIO...]      The default is all; see the end.

# shellcheck disable=SC2317 # The scenarios are called by name.
. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse
[ "$(id -u)" = 0 ] || skip_all "it needs root"
[ -z "$SANITIZER" ] || skip_all "a library cannot be preloaded under a sanitizer"
M=$WORK/m1
export FAILALLOC="$WORK/failalloc"
GETLINE_BYTES=120 # The first buffer of glibc's getline(3).

# with_failed_malloc SIZE N ARGUMENT...: runs huffctl, and fails its Nth malloc of that size.
with_failed_malloc() {
	size=$1
	truncate -s $(($2 - 1)) "$FAILALLOC"
	shift 2
	limit prlimit --core=0 env LD_PRELOAD="$TOOLS/failalloc.so" FAILALLOC_SIZE="$size" "$HUFFCTL" "$@"
}

# Jansson doubles its buffer for a string, and drops a byte if that fails.
transaction() {
	printf '{"put": [{"path": "long", "value": "%020000d"}]}' 0 >"$WORK/document"
	check "huffctl txn aborts if Jansson lacks memory" exits_with 134 "check failed" \
		with_failed_malloc 16384 1 txn --mount "$M" <"$WORK/document"
	rm -f "$FAILALLOC"
	must "the node stops" stop_node_of 1
	export FAILALLOC_SIZE=16384
	NODE_PRELOAD=$TOOLS/failalloc.so
	launch_node 1
	NODE_PRELOAD=
	must "the node starts with the library" node_serves 1
	must "it leaves no core file" prlimit --core=0 --pid "$(pid_of 1)"
	: >"$FAILALLOC"
	must "the daemon stores no damaged value if Jansson lacks memory" \
		fails in_shell sh 'cat "$1" >"$2"' "$WORK/document" "$M/.txn"
	NODE_PID=$(pid_of 1)
	check "the daemon aborts if Jansson lacks memory" ends_with 134
	check "the daemon says why it has aborted" grep "check failed" "$WORK/n1.log"
	launch_node 1
	must "the node starts again" node_serves 1
}

# Fails each buffer of getline(3) in turn, until none is left. Some serve to print the
# list, and one to compare it with the files again.
revert_fails_without_buffer() {
	n=1
	until with_failed_malloc "$GETLINE_BYTES" "$n" revert --yes "$M/listed" --to "$1"; do
		[ ! -e "$FAILALLOC" ] && holds "$M/listed" 2 || return 1
		n=$((n + 1))
	done
	rm "$FAILALLOC" && [ "$n" -gt 1 ]
}

list() {
	must "a file is written" in_shell sh 'echo 1 >"$1"' "$M/listed"
	revision=$(limit cat "$M/.revision")
	must "the file is changed" in_shell sh 'echo 2 >"$1"' "$M/listed"
	check "revert applies no list that it could not read" revert_fails_without_buffer "$revision"
}

# A socket cannot be opened, so one that covers .revision makes its next read fail.
import_without_revision() {
	limit unshare --mount env LD_PRELOAD="$TOOLS/txnhook.so" TXN_POINT=2 \
		TXN_HOOK="mount --bind '$WORK/socket' '$M/.revision'" "$HUFFCTL" import "$WORK/source" "$M/imported"
}

undo_line() {
	must "a file is written" in_shell sh 'mkdir "$1" && echo 1 >"$1/key"' "$M/imported"
	mkdir "$WORK/source" && echo 22 >"$WORK/source/key"
	python3 -c 'import socket, sys; socket.socket(socket.AF_UNIX).bind(sys.argv[1])' "$WORK/socket"
	check "import says why it cannot print the command that undoes it" \
		exits_with 0 "would undo this, but" import_without_revision
}

# Removes node 2 between the opendir(3) and the readdir(3).
list_on_removed_node() {
	limit python3 -c 'import os, subprocess, sys, time
huffctl, m1, m2 = sys.argv[1:]
entries = os.scandir(m2 + "/directory")
subprocess.run([huffctl, "member", "remove", "n2", "--mount", m1], check=True)
while "state: removed" not in open(m2 + "/.status").read():
    time.sleep(0.02)
list(entries)' "$HUFFCTL" "$M" "$WORK/m2"
}

directory() {
	must "a directory is made" limit mkdir "$M/directory"
	must "a second node joins" join_node 2
	must "a listing fails" fails_with "Errno .*/directory" list_on_removed_node
	check ".error names the directory whose listing has failed" limit grep "list /directory: " "$WORK/m2/.error"
	must "the second node stops" stop_node_of 2
}

must "the node starts" start_cluster 1
[ $# != 0 ] || set -- list undo_line directory transaction
for each; do
	"$each"
done
check "the node stops" stop_cluster

finish
