#!/bin/sh
#
# Runs pyflakes on all Python files.

. "$(dirname "$0")/lib.sh"

files=$(list '*.py')
need_linter pyflakes3 2.5
# shellcheck disable=SC2086 # No name contains a space.
pyflakes3 $files
