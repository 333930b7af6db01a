#!/bin/sh
#
# clang-tidy: mistakes, names, sizes of functions, and the thread annotations.
#
# Usage: tidy.sh BUILD [new]
#   new  only the sources that differ from main; on main, those of its last commit

build=$(cd "${1:?a build directory}" && pwd)
# shellcheck source=tests/lint/lib.sh
. "$(dirname "$0")/lib.sh"

files=$(list '*.c')
[ "${2:-}" != new ] || files=$(new_files '*.c')
database=$build/compile_commands.json
for file in $files; do
	grep -qF "/${file#./}\"" "$database" ||
		fail "$file: is not built, says $database"
done
# One at a time: clang-tidy 14 mistakes va_list in the second of several files.
# gcc's own flags mean nothing to clang-tidy.
# shellcheck disable=SC2086 # No name has a blank.
echo $files | tr ' ' '\n' |
	xargs -r -P "$(nproc)" -n 1 clang-tidy --quiet -p "$build" \
		--extra-arg=-Wno-unknown-warning-option \
		--extra-arg=-Wthread-safety || failed=1
exit "$failed"
