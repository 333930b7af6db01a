#!/bin/sh
#
# Runs a test of the Debian packages in its own namespaces, after prepare.sh has
# brought the packages and the Debian systems up to date.
#
# Usage: run.sh RELEASE TEST      RELEASE: bookworm or trixie
#
# PACKAGES names the directory that the tests share. The test finds the result
# of prepare.sh in $DEBIAN.

set -eu

here=$(cd "$(dirname "$0")" && pwd)
export DEBIAN="${PACKAGES:?a directory for packages}/${1:?a Debian release}"

mkdir -p "$PACKAGES"
flock "$DEBIAN.lock" "$here/prepare.sh" "$1" "$DEBIAN" >"$DEBIAN.log" 2>&1 || {
	echo "Bail out! the packages were not built and installed; see $DEBIAN.log"
	tail -n 40 "$DEBIAN.log" | sed 's/^/# /'
	exit 1
}
exec "$here/../integration/lib/isolated.sh" "${2:?a test}"
