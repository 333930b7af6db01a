#!/bin/sh
#
# Copies a static library, and makes its hidden symbols local, so that they
# cannot clash with a program's. Its objects become one, because they still have
# to reach each other's symbols.
#
# Usage: hide_symbols.sh INPUT OUTPUT OBJCOPY AR COMPILER...

set -eu
input=$1 output=$2 objcopy=$3 ar=$4
shift 4
object=${output%.a}.o

"$@" -r -nostdlib -Wl,--force-group-allocation -Wl,--whole-archive "$input" -o "$object"
"$objcopy" --localize-hidden "$object"
rm -f "$output"
"$ar" rcsD "$output" "$object"
rm "$object"
