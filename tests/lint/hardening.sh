#!/bin/sh
#
# Checks that programs and libraries have the protections that meson.build asks for,
# as far as the files show them.
#
# Usage: hardening.sh FILE...

set -eu

failed=0
# shows TEXT OPTION PATTERN: readelf must find the pattern in $file.
shows() {
	readelf --wide "$2" "$file" | grep -qE "$3" && return
	echo "$file lacks $1"
	failed=1
}

: "${1:?a program}"
for file; do
	shows "position-independent code" --file-header 'Type: +DYN'
	shows "RELRO" --program-headers GNU_RELRO
	shows "immediate binding" --dynamic BIND_NOW
	shows "the stack protector" --syms __stack_chk_fail
	shows "_FORTIFY_SOURCE" --syms __memcpy_chk
done
exit "$failed"
