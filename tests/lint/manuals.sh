#!/bin/sh
#
# Checks that all man pages are valid mdoc(7) and are installed, and that their
# references to sections and to our other pages lead somewhere.

. "$(dirname "$0")/lib.sh"

manuals=$(list '*.[1-8]')
need_linter mandoc
# shellcheck disable=SC2086 # No name contains a space.
mandoc -T lint -W warning $manuals || failed=1

for manual in $manuals; do
	grep -qF "'$manual'" meson.build || fail "$manual: meson.build does not install it"
	missing=$(sed -nE 's/^\.Sx (.*[^ .,])( [.,])?$/\1/p' "$manual" | while read -r heading; do
		grep -qxF -e ".Sh $heading" -e ".Ss $heading" "$manual" || echo "$heading"
	done)
	[ -z "$missing" ] || fail "$manual: no such section: $missing"
	pages=$(sed -nE 's/^\.(It )?Xr (huff[a-z-]*) ([1-8]).*/\2.\3/p' "$manual")
	for page in $pages; do
		[ -e "docs/man/$page" ] || fail "$manual: no such page: $page"
	done
done
exit "$failed"
