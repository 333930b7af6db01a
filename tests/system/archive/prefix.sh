#!/bin/sh
#
# Checks where meson install puts the mount helper, and that it stays within a user's prefix.

. "$(dirname "$0")/../../integration/lib/lib.sh"

SOURCE=$(cd "$(dirname "$0")/../../.." && pwd)
CALL_LIMIT=300

# installed PREFIX: prints the paths that meson install would write.
installed() {
	rm -rf "$WORK/build"
	limit meson setup "$WORK/build" "$SOURCE" --prefix "$1" -Dauto_features=disabled >&2 &&
		meson introspect --installed "$WORK/build" |
		python3 -c 'import json, sys; print(*json.load(sys.stdin).values(), sep="\n")'
}

for prefix in /usr /usr/local; do
	must "the build is configured for $prefix" eval 'installed "$prefix" >"$WORK/paths"'
	check "an installation in $prefix has both mount helpers in /sbin" is 2 grep -c '^/sbin/mount\.' "$WORK/paths"
done
must "the build is configured for a home" eval 'installed "$WORK/user" >"$WORK/paths"'
check "an installation in a home has both mount helpers" is 2 grep -c "^$WORK/user/sbin/mount\." "$WORK/paths"
check "an installation in a home writes nothing outside it" not grep -v "^$WORK/user/" "$WORK/paths"

finish
