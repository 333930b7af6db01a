#!/usr/bin/env bash
#
# Builds the Debian packages of this source tree in a clean Debian, and installs
# them in another. Everything comes from the mirror that this machine uses. Only
# the steps whose input has changed are repeated. Needs root.
#
# Usage: prepare.sh RELEASE DIR      RELEASE: bookworm or trixie
# Result:
#   DIR/base       a minimal system with systemd
#   DIR/builder    base with the build dependencies; the packages are in /build
#   DIR/installed  base with the packages, installed by apt from /packages
#
# DEB_BUILD_OPTIONS is passed on; "noopt" saves most of the compile time.

set -euo pipefail

release=${1:?a Debian release}
top=$(cd "$(dirname "$0")/../.." && pwd)
# shellcheck source=tests/lib/apt_lib.sh
. "$top/tests/lib/apt_lib.sh"
mkdir -p "${2:?a directory}/archives/partial"
cd "$2"

# The part of the tree that the packages are made from.
SOURCES=(CHANGELOG.md LICENSE README.md cluster debian docs examples fs
	meson.build store)

# inside ROOT SCRIPT: runs a shell script in ROOT. Its mounts and processes end
# with it.
inside() {
	unshare --mount --pid --fork --kill-child sh -ec '
		mount -t proc proc "$1/proc"
		mount --bind archives "$1/var/cache/apt/archives"
		exec chroot "$1" env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin \
			DEBIAN_FRONTEND=noninteractive DEB_BUILD_OPTIONS="$3" \
			http_proxy="${http_proxy:-}" sh -ec "$2"' \
		sh "$1" "$2" "${DEB_BUILD_OPTIONS:-}"
}

# step NAME INPUT: runs make_NAME, unless it has succeeded with the same INPUT.
step() {
	[ "$(cat "$1.done" 2>/dev/null)" != "$2" ] || return 0
	rm -f "$1.done"
	"make_$1"
	echo "$2" >"$1.done"
}

copy_base() {
	rm -rf --one-file-system "$1"
	cp -a base "$1"
}

make_base() {
	local mirror

	mirror=$(own_mirror)
	rm -rf --one-file-system base
	unshare --mount debootstrap --variant=minbase \
		--include=systemd,dbus,e2fsprogs "$release" base "$mirror"
	rm -f base/var/cache/apt/archives/*.deb
	[ "$release" != bookworm ] ||
		echo "deb $mirror bookworm-backports main" >>base/etc/apt/sources.list
	echo force-unsafe-io >base/etc/dpkg/dpkg.cfg.d/unsafe-io
	echo 'APT::Install-Recommends "false";' >base/etc/apt/apt.conf.d/minimal
}

make_builder() {
	copy_base builder
	mkdir builder/build
	cp -r "$top/debian" builder/build
	# Debian 12 has the required libraft in its backports only.
	[ "$release" != bookworm ] || printf '%s\n' 'Package: libraft*' \
		'Pin: release n=bookworm-backports' 'Pin-Priority: 500' \
		>builder/etc/apt/preferences.d/libraft
	inside builder 'apt-get -qq update
		apt-get -qq build-dep /build
		apt-get -qq install lintian'
}

make_installed() {
	rm -rf builder/build
	mkdir -p builder/build/huffleraft
	tar -C "$top" -c "${SOURCES[@]}" | tar -C builder/build/huffleraft -x
	inside builder 'cd /build/huffleraft; dpkg-buildpackage --no-sign'
	copy_base installed
	mkdir installed/packages
	cp builder/build/*.deb installed/packages
	rm -f installed/packages/*-dbgsym_*
	# huffleraft comes first and alone, to show that its dependencies suffice.
	inside installed 'apt-get -qq update
		apt-get -qq install /packages/huffleraft_*.deb
		huffleraft --version
		apt-get -qq install /packages/lib*.deb gcc libc6-dev pkgconf \
			python3-minimal'
}

step base "$release"
step builder "$(sha256sum <"$top/debian/control")"
step installed "${DEB_BUILD_OPTIONS:-} $(cd "$top" &&
	find "${SOURCES[@]}" tests/package/prepare.sh -type f -exec sha256sum {} + |
	sort | sha256sum)"
