#!/bin/sh
#
# Runs clang-tidy, which checks for bugs, naming, function size and clang's
# warnings, which include violations of the thread annotations.
#
# Usage: tidy.sh BUILD [new]
#   new  only the sources that differ from main (see new_files)

build=$(cd "${1:?a build directory}" && pwd)
. "$(dirname "$0")/lib.sh"

files=$(list '*.c')
need_linter clang-tidy-22
[ "${2:-}" != new ] || files=$(new_files '*.c')
database=$build/compile_commands.json
for file in $files; do
	grep -qF "/${file#./}\"" "$database" ||
		fail "$file: is missing from $database"
done
# clang-tidy does not know gcc's warning flags. Without -fno-caret-diagnostics,
# its counts of suppressed warnings bury the findings.
# shellcheck disable=SC2086 # No name contains a space.
echo $files | tr ' ' '\n' |
	xargs -r -P "$(nproc)" -n 1 clang-tidy-22 --quiet -p "$build" \
		--extra-arg=-Wno-unknown-warning-option \
		--extra-arg=-fno-caret-diagnostics \
		--extra-arg=-Wthread-safety || failed=1
exit "$failed"
