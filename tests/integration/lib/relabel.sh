#!/bin/sh
#
# Prints a copy of huffleraft or huffctl that gives another version. The tests thus
# get an older or newer release without a second build.
#
# Usage: relabel.sh VERSION PROGRAM      VERSION is padded with its last digit

set -eu

version=$("${2:?a program}" --version)
python3 -c 'import sys
new, old = sys.argv[1].encode(), sys.argv[2].encode()
with open(sys.argv[3], "rb") as program:
    sys.stdout.buffer.write(program.read().replace(old, new.ljust(len(old), new[-1:])))' "$1" "${version##* }" "$2"
