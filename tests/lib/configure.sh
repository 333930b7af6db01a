#!/bin/sh
#
# Runs meson setup unless BUILD is already configured. Reconfigures a BUILD that
# has no tests because their dependencies were missing at the time. The quickstart uses
# it too, so that the tests can reuse its objects.
#
# Usage: configure.sh BUILD [OPTION...]

set -eu
top=$(cd "$(dirname "$0")/../.." && pwd)
build=$1
shift

# Other compilers than that of CI have other warnings, which must not stop a user.
werror=false
if [ "${STRICT_TESTS:-}" = true ] ||
	[ "$(echo __GNUC__ | ${CC:-cc} -E -P -) $(uname -m)" = "16 x86_64" ]; then
	werror=true
fi
set -- -Dwerror=$werror "$@"

if [ ! -f "$build/build.ninja" ]; then
	exec meson setup "$build" "$top" "$@"
elif [ ! -d "$build/tests" ]; then
	exec meson setup --reconfigure "$build" "$top" "$@"
fi
