#!/bin/sh
#
# Runs meson setup unless BUILD is already configured. Reconfigures a BUILD that
# has no tests because their dependencies were missing at the time.
#
# Usage: configure.sh BUILD [OPTION...]

set -eu
top=$(cd "$(dirname "$0")/../.." && pwd)
build=$1
shift

if [ ! -f "$build/build.ninja" ]; then
	exec meson setup "$build" "$top" "$@"
elif [ ! -d "$build/tests" ]; then
	exec meson setup --reconfigure "$build" "$top" "$@"
fi
