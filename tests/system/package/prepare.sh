#!/usr/bin/env bash
#
# Builds the Debian packages of this source tree in a clean Debian, and installs
# them in another. Everything comes from the mirror that this machine uses. Only
# the steps whose input has changed are repeated. Needs root.
#
# Usage: prepare.sh RELEASE DIR      RELEASE: forky, or an older one for DIR/base alone
# Result:
#   DIR/base       a minimal system with systemd
#   DIR/builder    base with the build dependencies; the packages are in /build
#   DIR/installed  base with the packages, installed by apt from /packages
#
# DEB_BUILD_OPTIONS is passed on; "noopt" saves most of the compile time.

set -euo pipefail

release=${1:?a Debian release}
top=$(cd "$(dirname "$0")/../../.." && pwd)
. "$top/packaging/root_lib.sh"
mkdir -p "${2:?a directory}"
cd "$2"

make_builder() {
	copy_base builder
	mkdir builder/build
	cp -r "$top/debian" builder/build
	inside builder 'apt-get -qq update
		apt-get -qq build-dep /build
		apt-get -qq install lintian'
}

make_installed() {
	rm -rf builder/build
	copy_sources builder/build/huffleraft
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
			python3-minimal openssh-client openssh-server procps rsync \
			cron curl prometheus prometheus-node-exporter
		systemctl disable cron prometheus prometheus-node-exporter ssh'
}

step base "$release"
# Older releases lack the compiler, and only run the archive.
[ "$release" = forky ] || exit 0
step builder "$(sha256sum <"$top/debian/control")"
step installed "${DEB_BUILD_OPTIONS:-} $(hash_sources)
	$(sha256sum <"$top/tests/system/package/prepare.sh")"
