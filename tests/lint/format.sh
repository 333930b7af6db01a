#!/bin/sh
#
# Checks that all C files are formatted as clang-format would format them.

# shellcheck source=tests/lint/lib.sh
. "$(dirname "$0")/lib.sh"

files=$(c_files)
need_linter clang-format 14
# shellcheck disable=SC2086 # No name contains a space.
clang-format --dry-run --Werror $files
