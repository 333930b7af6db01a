#!/bin/sh
#
# Runs examples/five_nodes.c, which starts five nodes in one process through the
# library, and checks its output.

. "$(dirname "$0")/../lib/lib.sh"

CALL_LIMIT=$((100 * TIME_FACTOR))
# The example gets five of these ports, in no particular order.
FIRST=$(free_port 10)

# run_it [-v]
run_it() {
	limit "$FIVE_NODES" "$@" "$(mktemp -d "$WORK/data-XXXXXX")" "$((FIRST + 1))" "$FIRST" \
		"$((FIRST + 9))" "$((FIRST + 4))" "$((FIRST + 6))"
}

printed() {
	grep -qxF -- "$1" "$WORK/captured"
}

check "five nodes form a cluster" run_it
cp "$OUTPUT" "$WORK/captured"
check "each joined through another one" \
	grep -q "^n5 at .* joined through n4$" "$WORK/captured"
check "a value is read elsewhere" printed "n5: get name = huffleraft"
check "a key with parent directories is stored" \
	printed "n2: get config/web/port = 8080"
check "a deleted key is gone" printed "n3: get name: No such file or directory"
check "the leader is stopped" grep -x 'n., the leader, has stopped' "$WORK/captured"
check "the other nodes go on without the leader" \
	grep -x 'n.: get name = four nodes' "$WORK/captured"
check "no node logs without -v" not grep -E ' (info|debug) ' "$WORK/captured"

check "the example runs with -v" run_it -v
cp "$OUTPUT" "$WORK/captured"
check "-v shows the steps of Raft" grep ' debug entry-committed ' "$WORK/captured"
check "the example runs in a sandbox without netlink" \
	limit python3 "$(dirname "$0")/../lib/without_netlink.py" "$FIVE_NODES" \
	"$(mktemp -d "$WORK/data-XXXXXX")" "$FIRST" "$((FIRST + 1))" "$((FIRST + 2))" \
	"$((FIRST + 3))" "$((FIRST + 4))"
check "an unknown option is refused" exits_with 1 usage "$FIVE_NODES" -x

finish
