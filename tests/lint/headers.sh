#!/bin/sh
#
# Checks that every header begins with #pragma once and compiles on its own, and
# that the public one is also C99 and C++.
#
# Usage: headers.sh [new]
#   new  only the files that differ from main (see new_files)

. "$(dirname "$0")/lib.sh"

headers=$(list '*.h')
[ "${1:-}" != new ] || headers=$(new_files '*.h')
cflags=$(pkg-config --cflags fuse3 libuv rocksdb libxxhash jansson raft)
for header in $headers; do
	header=${header#./}
	first=$(grep -vE '^(/\*| \*|$)' "$header" | head -n 1)
	[ "$first" = '#pragma once' ] ||
		fail "$header: does not begin with #pragma once"
	# shellcheck disable=SC2086 # Lists of words.
	echo "#include \"$header\"" |
		${CC:-cc} -std=gnu23 -D_GNU_SOURCE -DHUFFLERAFT_VERSION='"0"' \
			-Wall -Wextra -Werror -I. $cflags -fsyntax-only -x c - ||
		fail "$header: does not compile alone"
done
for language in 'c -std=c99' 'c++ -std=c++11'; do
	# shellcheck disable=SC2086 # Lists of words.
	echo '#include "cluster/huffleraft.h"' |
		${CC:-cc} -Wall -Wextra -Wpedantic -Werror -I. -fsyntax-only -x $language - ||
		fail "cluster/huffleraft.h: does not compile as $language"
done
exit "$failed"
