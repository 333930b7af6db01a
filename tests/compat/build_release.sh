#!/bin/sh
#
# Builds the daemon of a release from this repository's history, as
# DIR/build/fs/huffleraft. A second call has nothing to do.
#
# Usage: build_release.sh RELEASE DIR

set -eu

dir=${2:?a directory}
top=$(cd "$(dirname "$0")/../.." && pwd)
commit=$(grep "^${1:?a release} " "$top/tests/compat/releases" | cut -d ' ' -f 2)

mkdir -p "$dir"
exec 9>"$dir.lock" # Tests run in parallel.
flock 9
if [ ! -e "$dir/build/build.ninja" ]; then
	git -C "$top" cat-file -e "$commit^{commit}"
	rm -rf "$dir"
	mkdir -p "$dir"
	git -C "$top" archive "$commit" | tar -x -C "$dir"
	meson setup "$dir/build" "$dir"
fi
ninja -C "$dir/build" fs/huffleraft
