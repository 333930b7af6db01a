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

# A warning, such as from a newer library, must not stop a user.
werror=false
[ "${STRICT_TESTS:-}" != true ] || werror=true
set -- -Dwerror=$werror "$@"

if [ ! -f "$build/build.ninja" ]; then
	exec meson setup "$build" "$top" "$@"
elif [ ! -d "$build/tests" ]; then
	exec meson setup --reconfigure "$build" "$top" "$@"
fi
