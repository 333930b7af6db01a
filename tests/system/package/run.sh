#!/bin/sh
#
# Runs a test of the Debian packages in its own namespaces, after prepare.sh has
# brought the packages and the Debian systems up to date.
#
# Usage: run.sh 'RELEASE...' TEST
#
# PACKAGES names the directory that the tests share. The test finds the result
# of prepare.sh for the last release in $DEBIAN.

set -eu

here=$(cd "$(dirname "$0")" && pwd)

mkdir -p "${PACKAGES:?a directory for packages}"
for release in ${1:?a Debian release}; do
	export DEBIAN="$PACKAGES/$release"
	flock "$DEBIAN.lock" sh -c '"$@" >"$DEBIAN.log" 2>&1' sh \
		"$here/prepare.sh" "$release" "$DEBIAN" || {
		echo "Bail out! the packages were not built and installed; see $DEBIAN.log"
		tail -n 40 "$DEBIAN.log" | sed 's/^/# /'
		exit 1
	}
done
exec "$here/../../integration/lib/isolated.sh" "${2:?a test}"
