#!/bin/sh
#
# Starts three nodes by hand, adds them with mkdir, and crashes the leader.
#
# Lines that start with "$ " are commands, and all other lines are their expected
# output. Only the port numbers are replaced, because a user other than root runs the
# test without a private network.
#
# Usage: by_hand.sh [DIR]      DIR: programs that the example finds first

. "$(dirname "$0")/../lib/lib.sh"

need_fuse
EXAMPLE_PATH=${1:+$1:}$PATH
FIRST=$(free_port 3)

example() {
	cat <<'END'
$ cd "$(mktemp -d)"; mkdir m1 m2 m3
$ export HUFFLERAFT_CONFIG=/dev/null    # ignore this machine's own configuration
$ huffleraft --data-dir d1 --listen 127.0.0.1:8751 --bootstrap m1
$ huffleraft --data-dir d2 --listen 127.0.0.1:8752 m2
$ huffleraft --data-dir d3 --listen 127.0.0.1:8753 m3
$ mkdir m1/.join/127.0.0.1:8752 m1/.join/127.0.0.1:8753   # add two members
$ echo hello >m1/key
$ cat m3/key
hello
$ kill -9 "$(cat d1/LOCK)"    # crash the leader; LOCK holds its process ID
$ echo world >>m2/key         # returns once a new leader is elected
$ cat m3/key
hello
world
$ rm m2/key                   # a mistake, which is now the latest revision
$ huffctl undo --yes m3/key "$(cat m3/.revision)" 2>/dev/null
create key
$ for m in m1 m2 m3; do fusermount3 -u $m; done           # stop the nodes
$ unset HUFFLERAFT_CONFIG
END
}

extract_example() {
	example |
		sed -e "s/:8751/:$FIRST/g" -e "s/:8752/:$((FIRST + 1))/g" \
			-e "s/:8753/:$((FIRST + 2))/g" >"$WORK/example"
	sed -n 's/^\$ //p' "$WORK/example" >"$WORK/commands"
	sed '/^\$ /d' "$WORK/example" >"$WORK/expected"
	[ -s "$WORK/commands" ] && [ -s "$WORK/expected" ]
}

# The commands start in the root of a checkout that has been built, on a machine
# that is configured for another cluster.
run_example() {
	printf 'join = 127.0.0.1:1,127.0.0.1:2\nbootstrap-expect = 2\n' >"$WORK/other.conf"
	mkdir -p "$WORK/checkout/build/fs" "$WORK/tmp"
	ln -s "$HUFFLERAFT" "$WORK/checkout/build/fs/huffleraft"
	ln -s "$HUFFCTL" "$WORK/checkout/build/fs/huffctl"
	(cd "$WORK/checkout" && TMPDIR=$WORK/tmp limit env HUFFLERAFT_CONFIG="$WORK/other.conf" \
		PATH="$PWD/build/fs:$EXAMPLE_PATH" bash -e "$WORK/commands") \
		>"$WORK/printed" 2>&1
	result=$?
	cat "$WORK/printed"
	return "$result"
}

mount_points() {
	awk -v prefix="$WORK/tmp/" 'index($5, prefix) == 1 { print $5 }' \
		/proc/self/mountinfo
}

all_nodes_exit() {
	for lock in "$WORK"/tmp/*/*/LOCK; do
		[ -s "$lock" ] && poll has_ended "$(cat "$lock")" || return 1
	done
}

must "the example has commands and output" extract_example
check "every command succeeds" run_example
check "the output is that of the example" diff "$WORK/expected" "$WORK/printed"
check "the example leaves nothing mounted" is "" mount_points
for leftover in $(mount_points); do
	unmount "$leftover"
done
check "all nodes exit" all_nodes_exit

finish
