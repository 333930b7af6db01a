#!/bin/sh
#
# Copies a static library, and makes its hidden symbols local, so that they
# cannot clash with a program's. Its objects become one, because they still have
# to reach each other's symbols. If the toolchain cannot do that, the symbols stay
# global, so that the build goes on.
#
# Usage: hide_symbols.sh INPUT OUTPUT OBJCOPY AR COMPILER...

set -eu
input=$1 output=$2 objcopy=$3 ar=$4
shift 4
object=${output%.a}.o

# combine COMPILER...
combine() {
	"$@" -r -nostdlib -Wl,--force-group-allocation -Wl,--whole-archive "$input" -o "$object" &&
		"$objcopy" --localize-hidden "$object"
}

rm -f "$output"
# The second try is for gold and older versions of lld, which lack
# --force-group-allocation, and for Clang, which reads bitcode only with -flto.
if combine "$@" 2>/dev/null || combine "$@" -fuse-ld=bfd -flto; then
	"$ar" rcsD "$output" "$object"
else
	echo "Warning: the internal symbols of $output stay global." >&2
	# The input is a thin archive, which lists the paths of its objects.
	"$ar" t "$input" | xargs "$ar" qcsD "$output"
fi
rm -f "$object"
