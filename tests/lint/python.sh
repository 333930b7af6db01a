#!/bin/sh
#
# pyflakes finds no mistake in any Python file.

# shellcheck source=tests/lint/lib.sh
. "$(dirname "$0")/lib.sh"

files=$(list '*.py')
# shellcheck disable=SC2086 # No name has a blank.
pyflakes3 $files
