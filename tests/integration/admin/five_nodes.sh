#!/bin/sh
#
# The example of the library: five nodes in one process.

# shellcheck source=tests/integration/lib/lib.sh
. "$(dirname "$0")/../lib/lib.sh"

CALL_LIMIT=$((100 * PATIENCE))
# Five ports that nobody has, not adjacent ones.
FIRST=$(free_port 10)

run_it() {
	limit "$FIVE_NODES" "$WORK/data" "$((FIRST + 1))" "$FIRST" \
		"$((FIRST + 9))" "$((FIRST + 4))" "$((FIRST + 6))"
}

said() {
	grep -qxF -- "$1" "$WORK/said"
}

mkdir "$WORK/data"
check "five nodes become one" run_it
cp "$OUTPUT" "$WORK/said"
check "each joined through another one" \
	grep -q "^n5 at .* joined through n4$" "$WORK/said"
check "a value is read elsewhere" said "n5: get name = huffleraft"
check "a key has directories above it" said "n2: get config/web/port = 8080"
check "a deleted one is gone" said "n3: get name: No such file or directory"

finish
