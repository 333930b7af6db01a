#!/bin/sh
#
# Checks that the tree has no markers of unfinished work, no paths that are
# specific to one machine, and no check whose name continues that of another. The
# result does not depend on where the tree is.

. "$(dirname "$0")/lib.sh"

# must_find_nothing OPTION... FILE...: fails if grep matches or has an error.
must_find_nothing() {
	status=0
	grep -nH "$@" || status=$?
	[ "$status" = 1 ] || fail "words: grep ended with status $status"
}

files=$(text_files)
files=$(echo "$files" | grep -v '^tests/lint/words.sh$')
undone='\b(TODO|FIXME|XXX|HACK)\b'
# Check that the pattern can match at all.
echo "$undone" | grep -qE "$undone"
# shellcheck disable=SC2086 # No name contains a space.
must_find_nothing -E "$undone" $files
# shellcheck disable=SC2086
must_find_nothing -E -e /home/ -e "(^|[ =\`(])[\"']?/(Users|work|workspace)/" $files
# shellcheck disable=SC2086
must_find_nothing -E '\b(check|must) "(and|nor|or|but|so|also|which|then)\b' $files
exit "$failed"
