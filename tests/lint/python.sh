#!/bin/sh
#
# Runs pyflakes on all Python files.

# shellcheck source=tests/lint/lib.sh
. "$(dirname "$0")/lib.sh"

files=$(list '*.py')
# shellcheck disable=SC2086 # No name contains a space.
pyflakes3 $files
