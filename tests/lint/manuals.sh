#!/bin/sh
#
# Checks that all man pages are valid mdoc(7).

. "$(dirname "$0")/lib.sh"

manuals=$(list '*.[1-8]')
need_linter mandoc
# shellcheck disable=SC2086 # No name contains a space.
mandoc -T lint -W warning $manuals
