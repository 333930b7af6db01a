#!/usr/bin/env bash
#
# Builds the archives with the static programs, in clean systems of Debian 14.
# Only the steps whose input has changed are repeated; delete work/ to get the
# newest libraries. Runs on any distribution, and needs root and debootstrap.
#
# On Debian it downloads from the machine's own mirrors, if one of them has Debian 14,
# and otherwise from debootstrap's default mirror. Signatures are checked with Debian's
# archive key in trixie.key, so the machine needs no keyring of Debian.
#
# Usage: release.sh [--no-sources] [ARCH...]      ARCH: amd64 or arm64 (default: both)
# Result, in build/release or $BUILD/release:
#   huffleraft-VERSION-linux-ARCH.tar.gz
#   huffleraft-VERSION-linux-ARCH-lgpl-sources.tar    needed only for publishing
#   SHA256SUMS
#   work/ARCH    the system that built the archive

set -euo pipefail
umask 022

top=$(cd "$(dirname "$0")/.." && pwd)
release=forky
. "$top/packaging/root_lib.sh"

with_sources=true
if [ "${1:-}" = --no-sources ]; then
	with_sources=false
	shift
fi
[ $# != 0 ] || set -- amd64 arm64
for arch; do
	[[ $arch = amd64 || $arch = arm64 ]] || {
		echo "usage: $0 [--no-sources] [amd64|arm64]..." >&2
		exit 2
	}
done
if [ "$(id -u)" != 0 ] || ! command -v debootstrap >/dev/null; then
	echo "$0: needs root and debootstrap" >&2
	exit 1
fi

# Prints the source of security updates. On Debian that is this machine's, if it has
# them for the release. debootstrap's default mirror has them beside the release.
security_source() {
	local mirror

	mirror=$(base_mirror)
	mirror=${mirror%/}-security
	if is_debian; then
		mirror=$({ own_mirrors Debian-Security; echo "$mirror"; } |
			mirror_with "$release-security") || return 0
	fi
	echo "deb $mirror $release-security main"
}

# make_builder: creates the system $arch with the compilers and the libraries.
make_builder() {
	copy_base "$arch"
	security_source >>"$arch/etc/apt/sources.list"
	sed -i 'p; s/^deb /deb-src /' "$arch/etc/apt/sources.list"
	copy_sources "$arch/source"
	inside "$arch" "/source/packaging/libraries.sh $arch"
}

make_archive() {
	copy_sources "$arch/source"
	inside "$arch" "/source/packaging/archive.sh $arch"
	rm -f ../huffleraft-*-linux-"$arch"*.tar*
}

mkdir -p "${BUILD:-$top/build}/release/work"
cd "${BUILD:-$top/build}/release/work"
exec 9>lock
flock 9
step base "$release"
for arch; do
	builder=$release-$(cat "$top/debian/control" "$top/packaging/libraries.sh" | sha256sum)
	step builder "$builder" "$arch"
	step archive "$builder $(hash_sources)" "$arch"
	if "$with_sources"; then
		inside "$arch" /source/packaging/sources.sh
		cp "$arch"/result/*.tar ..
	fi
	# Tests may be reading the results of an earlier run.
	cp --update "$arch"/result/*.tar.gz ..
done
cd ..
sha256sum huffleraft-*.tar* | tee work/SHA256SUMS
mv work/SHA256SUMS .
