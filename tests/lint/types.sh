#!/bin/sh
#
# Checks the type annotations of the Python files outside tests/.

. "$(dirname "$0")/lib.sh"

files=$(list '*.py' | grep -v '^tests/')
need_linter mypy
# shellcheck disable=SC2086 # No name contains a space.
mypy --strict --cache-dir /dev/null $files
