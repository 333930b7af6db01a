#!/bin/sh
#
# Checks that all C files are formatted as clang-format would format them.
#
# Usage: format.sh [new]
#   new  only the files that differ from main (see new_files)

. "$(dirname "$0")/lib.sh"

files=$(c_files)
need_linter clang-format-22
[ "${1:-}" != new ] || files=$(new_files '*.c' '*.h')
echo "$files" | xargs -r clang-format-22 --dry-run --Werror || exit 1
