# shellcheck shell=sh
# Helpers for the tests of extended attributes; source after lib.sh.

TOOL=$(dirname "$0")/../lib/xattr_tool.py

# x COMMAND ARGUMENT...: runs a command of xattr_tool.py.
x() {
	limit python3 "$TOOL" "$@"
}

# same_attributes DIRECTORY DIRECTORY: succeeds if both trees have the same
# attributes, and at least one.
same_attributes() {
	x all "$1" >"$WORK/a" && x all "$2" >"$WORK/b" &&
		[ -s "$WORK/a" ] && diff "$WORK/a" "$WORK/b"
}
