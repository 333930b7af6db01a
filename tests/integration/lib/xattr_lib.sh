# shellcheck shell=sh
# Library of the stories about extended attributes; to be sourced after lib.sh.

TOOL=$(dirname "$0")/../lib/xattr_tool.py

# x COMMAND ARGUMENT...: of xattr_tool.py.
x() {
	limit python3 "$TOOL" "$@"
}

# same_attributes DIRECTORY DIRECTORY: in all that is there; and there are some.
same_attributes() {
	x all "$1" >"$WORK/a" && x all "$2" >"$WORK/b" &&
		[ -s "$WORK/a" ] && diff "$WORK/a" "$WORK/b"
}
