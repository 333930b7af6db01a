#!/bin/sh
#
# Runs the tutorial's example that starts nodes by hand, and compares its output.
#
# Lines that start with "$ " are commands, and all other lines are their expected
# output. Only the port numbers are replaced, because a user other than root runs the
# test without a private network.
#
# Usage: by_hand.sh [DIR]      DIR: programs that the example finds first

. "$(dirname "$0")/../lib/lib.sh"

need_fuse
SOURCE=$(cd "$(dirname "$0")/../../.." && pwd)
EXAMPLE_PATH=${1:+$1:}$PATH
FIRST=$(free_port 3)

extract_example() {
	awk '/^## .*by hand/ { found = 1 } /^```/ && inside { exit } inside
		found && /^```console$/ { inside = 1 }' "$SOURCE/docs/tutorial.md" |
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

must "the tutorial has an example with commands and output" extract_example
check "every command succeeds" run_example
check "the output is that of the tutorial" diff "$WORK/expected" "$WORK/printed"
check "the example leaves nothing mounted" is "" mount_points
for leftover in $(mount_points); do
	unmount "$leftover"
done
check "all nodes exit" all_nodes_exit

finish
