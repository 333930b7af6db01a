#!/bin/sh
#
# Builds a program with this source tree as a Meson subproject.

. "$(dirname "$0")/../lib/lib.sh"

SOURCE=$(cd "$(dirname "$0")/../../.." && pwd)
CALL_LIMIT=500
PARENT=$WORK/parent

mkdir -p "$PARENT/subprojects/huffleraft"
find "$SOURCE" -mindepth 1 -maxdepth 1 ! -name 'build*' ! -name '.*' -exec cp -r -t "$PARENT/subprojects/huffleraft" {} +
cp "$SOURCE/examples/five_nodes.c" "$PARENT"
cat >"$PARENT/meson.build" <<-'END'
	project('parent', 'c')
	executable('program', 'five_nodes.c', dependencies: subproject('huffleraft').get_variable('huffleraft_dep'))
	add_test_setup('own', is_default: true, env: ['SETUP=own'])
	test('own', find_program('printenv'), args: 'SETUP')
END
must "the parent is configured" limit meson setup "$PARENT/build" "$PARENT"
check "the parent's test runs alone, with its own default setup" \
	exits_with 0 "1/1 " limit meson test -C "$PARENT/build" --no-rebuild
check "the parent's program links with the library" limit ninja -C "$PARENT/build" program
finish
