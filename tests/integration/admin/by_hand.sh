#!/bin/sh
#
# Runs the transcript for three nodes in CONTRIBUTING.md, and the example of
# huffleraft --help. Only the port numbers are replaced, because a user other than root
# runs the test without a private network.
#
# Usage: by_hand.sh [DIR]      DIR: programs that the examples find first

. "$(dirname "$0")/../lib/lib.sh"

need_fuse
EXAMPLE_PATH=${1:+$1:}$PATH
FIRST=$(free_port 3)

SOURCE=$(cd "$(dirname "$0")/../../.." && pwd)

with_free_ports() {
	sed -e "s/:8751/:$FIRST/g" -e "s/:8752/:$((FIRST + 1))/g" -e "s/:8753/:$((FIRST + 2))/g"
}

# in_checkout COMMAND...: runs it in the root of a checkout that has been built, on a
# machine that is configured for another cluster.
in_checkout() {
	limit env -C "$WORK/checkout" TMPDIR="$WORK/tmp" HUFFLERAFT_CONFIG="$WORK/other.conf" \
		PATH="$EXAMPLE_PATH" "$@"
}

mount_points() {
	awk -v prefix="$WORK/" 'index($5, prefix) == 1 { print $5 }' /proc/self/mountinfo
}

has_no_daemon() {
	! grep -qsxzE "127.0.0.1:($FIRST|$((FIRST + 1))|$((FIRST + 2)))" /proc/[0-9]*/cmdline
}

leaves_no_node() {
	leftovers=$(mount_points)
	for leftover in $leftovers; do
		unmount "$leftover"
	done
	poll has_no_daemon && [ -z "$leftovers" ]
}

printf 'join = 127.0.0.1:1,127.0.0.1:2\nbootstrap-expect = 2\n' >"$WORK/other.conf"
mkdir -p "$WORK/checkout/build/fs" "$WORK/tmp"
ln -s "$HUFFLERAFT" "$WORK/checkout/build/fs/huffleraft"

with_free_ports <"$SOURCE/CONTRIBUTING.md" >"$WORK/page"
check "the transcript for three nodes prints what it shows" \
	in_checkout "$SOURCE/tests/integration/lib/transcript.py" "$WORK/page"
check "the transcript for three nodes leaves no node" leaves_no_node

"$HUFFLERAFT" --help | sed '1,/^Example/d' | with_free_ports >"$WORK/example"
EXAMPLE_PATH=$WORK/checkout/build/fs:$EXAMPLE_PATH
check "the example of --help reads a key on its second node" is hello in_checkout sh -e "$WORK/example"
check "the example of --help leaves no node" leaves_no_node

finish
