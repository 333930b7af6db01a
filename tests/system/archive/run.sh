#!/bin/sh
#
# Runs a test of the release archives, after packaging/release.sh has brought them
# up to date in $BUILD/release.
#
# Usage: run.sh 'ARCH...' COMMAND...

set -eu

top=$(cd "$(dirname "$0")/../../.." && pwd)
log=${BUILD:?a build directory}/release.log

# shellcheck disable=SC2086 # A list of words.
flock "$log" sh -c '"$@" >"$0" 2>&1' "$log" \
	"$top/packaging/release.sh" --no-sources $1 || {
	echo "Bail out! the archives were not built; see $log"
	tail -n 40 "$log" | sed 's/^/# /'
	exit 1
}
shift
exec "$@"
