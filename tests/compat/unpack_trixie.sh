#!/bin/sh
#
# Unpacks Debian 13's RocksDB and the libraries that it needs into DIR.
#
# Usage: unpack_trixie.sh DIR

set -eu

. "$(dirname "$0")/../lib/apt_lib.sh"

dir=$(realpath "${1:?a directory}")
work=$(mktemp -d "$dir.XXXXXX")
trap 'rm -rf "$work"' EXIT
cd "$work"
use_release trixie
private_apt apt-get -qq install --download-only --no-install-recommends \
	librocksdb9.10
for package in archives/*.deb; do
	dpkg-deb -x "$package" root
done
rm -rf "$dir"
mv root "$dir"
