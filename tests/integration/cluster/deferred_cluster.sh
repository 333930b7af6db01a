#!/bin/sh
#
# Files that a program has opened to replace them, and not written to, as another
# node sees them. And one that the other node makes first: it keeps its owner's
# rights, and what is done to its name is done to it.

# shellcheck source=tests/integration/lib/lib.sh
. "$(dirname "$0")/../lib/lib.sh"
# shellcheck source=tests/integration/lib/cluster_lib.sh
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse

# The file is made on the second node while somebody's own is not committed.
late_write() {
	# shellcheck disable=SC2016 # $1 and $2 are the inner shell's.
	limit setpriv --reuid 5 --regid 5 --clear-groups bash -c \
		'exec 7>"$1"; : >"$2"
		while [ -e "$2" ]; do sleep 0.01; done; echo mine >&7' \
		bash "$WORK/m1/d/$1" "$WORK/open/flag" >"$WORK/late" 2>&1 &
	writer=$!
	poll test -e "$WORK/open/flag" || return 1
	(umask 077 && echo secret >"$WORK/m2/d/$1") || return 1
	rm "$WORK/open/flag"
	wait "$writer"
	cat "$WORK/late"
	grep -q "Permission denied" "$WORK/late"
}
make_both() {
	exec 7>"$WORK/m1/d/$1"
	echo theirs >"$WORK/m2/d/$1"
}

mkdir -m 777 "$WORK/open"
chmod 755 "$WORK"
check "two nodes" start_cluster 2
[ "$FAILED" = 0 ] || finish
check "a directory for all" limit mkdir -m 777 "$WORK/m1/d"
check "who may not write to the file is refused" late_write x
check "and it is as it was" holds "$WORK/m1/d/x" secret
check "a file that both make" make_both y
check "rm" limit rm "$WORK/m1/d/y"
exec 7>&-
check "closed, it is gone" limit test ! -e "$WORK/m2/d/y"
check "another one" make_both z
check "mv" limit mv "$WORK/m1/d/z" "$WORK/m1/d/to"
exec 7>&-
check "closed, the old name is gone" limit test ! -e "$WORK/m2/d/z"
check "the new one has the value" holds "$WORK/m2/d/to" theirs

# ---- Held ---------------------------------------------------------------

check "a value" eval 'echo old >"$WORK/m1/k"'
exec 7>"$WORK/m1/k" 6>"$WORK/m1/new"
check "a new name comes by itself" poll test -e "$WORK/m2/new"
check "it is empty" is "" limit cat "$WORK/m2/new"
check "what was there before is not" holds "$WORK/m2/k" old
check "the other node writes to both" \
	eval 'echo "a longer value" | tee "$WORK/m2/k" >"$WORK/m2/new"'
check "the first bytes" eval 'echo short >&7; echo short >&6'
check "replace all" holds "$WORK/m2/k" short
check "also of the new one" holds "$WORK/m2/new" short
exec 7>&- 6>&-
exec 7>"$WORK/m1/k"
check "the other node writes" eval 'echo theirs >"$WORK/m2/k"'
exec 7>&-
check "closed without a byte, that stays" holds "$WORK/m1/k" theirs
exec 7>"$WORK/m1/k"
check "the node is killed" kill_node_of 1
exec 7>&-
launch_node 1
check "and starts again" node_serves 1
check "the value is what it was" holds "$WORK/m1/k" theirs
check "all stop" stop_cluster

finish
