#!/bin/sh
#
# A file that is removed on one node lives on for the programs that have it open
# on another: each node keeps it as long as its own need it. A directory does not.

# shellcheck source=tests/integration/lib/lib.sh
. "$(dirname "$0")/../lib/lib.sh"
# shellcheck source=tests/integration/lib/cluster_lib.sh
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse

SIZE=8000000

# What node $1 has in use, in KiB.
used() {
	limit df --output=used -k "$WORK/m$1" | tail -n 1 | tr -d ' '
}
has_space() {
	[ "$(used "$1")" -lt $((SIZE / 2 / 1024)) ]
}
has_file() {
	[ "$(used "$1")" -ge $((SIZE / 1024)) ]
}

open_file() {
	exec 3<"$1"
	exec 4>>"$2"
}
reads() {
	limit cat <&3 >"$WORK/read" && cmp "$1" "$WORK/read"
}
appends() {
	limit sh -c 'echo more >&4'
}

head -c "$SIZE" /dev/urandom >"$WORK/big"
echo more >"$WORK/more"

check "three nodes" start_cluster 3
[ "$FAILED" = 0 ] || finish
check "a file" limit cp "$WORK/big" "$WORK/m1/f"
check "is open on two nodes" open_file "$WORK/m2/f" "$WORK/m3/f"
check "and removed on the third" limit rm "$WORK/m1/f"
check "its name is gone" limit test ! -e "$WORK/m2/f"
check "where nobody has it open, its space comes back" poll has_space 1
check "not where it is open" has_file 2
check "there it can be read" reads "$WORK/big"
check "what is written on one node" appends
check "is read on the other" reads "$WORK/more"
exec 4>&-
check "each gives its space back by itself" poll has_space 3
check "the other has it still" has_file 2
check "kill -9 of that one" kill_node_of 2
exec 3<&-
launch_node 2
check "it starts again" node_serves 2
check "its space comes back" poll has_space 2

# in_removed DIR COMMAND...: in it, after node 1 has removed it.
in_removed() {
	cd "$1" && limit rmdir "$WORK/m1/${1##*/}" || return 1
	shift
	fails_with "Stale file handle" limit "$@"
	rv=$?
	cd / && return "$rv"
}
check "two directories" limit mkdir "$WORK/m1/d1" "$WORK/m1/d2"
check "whoever is in a removed one cannot list it" in_removed "$WORK/m2/d1" ls
check "nor make a file there" in_removed "$WORK/m2/d2" touch x
check "all stop" stop_cluster

finish
