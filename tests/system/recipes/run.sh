#!/bin/sh
#
# Runs the test of a recipe in its own namespaces, after prepare.sh has created the
# system of its machines in $BUILD/packages.
#
# Usage: run.sh TEST [ARGUMENT...]

set -eu

here=$(cd "$(dirname "$0")" && pwd)
export DEBIAN="${BUILD:?a build directory}/packages/trixie"
log=$DEBIAN-recipes.log

mkdir -p "$DEBIAN"
flock "$DEBIAN.lock" "$here/prepare.sh" "$DEBIAN" >"$log" 2>&1 || {
	echo "Bail out! the system was not created; see $log"
	tail -n 40 "$log" | sed 's/^/# /'
	exit 1
}
exec "$here/../../integration/lib/isolated.sh" "$@"
