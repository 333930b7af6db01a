#!/usr/bin/env bash
#
# Creates DIR/system, a Debian testing with a copy of this source tree and without
# its dependencies. The account "user" owns the copy, and may use sudo and FUSE. A
# system from the same day is kept, with its packages and its build. Needs root.
#
# Usage: prepare.sh DIR

set -euo pipefail

release=testing
top=$(cd "$(dirname "$0")/../.." && pwd)
# shellcheck source=packaging/root_lib.sh
. "$top/packaging/root_lib.sh"
mkdir -p "${1:?a directory}"
cd "$1"

make_system() {
	local i

	copy_base system
	# The mirror is this machine's, and so is the rule for how old it may be.
	apt-config dump Acquire::Check-Valid-Until >system/etc/apt/apt.conf.d/mirror
	# A new service would listen on this machine's network.
	printf '#!/bin/sh\nexit 101\n' >system/usr/sbin/policy-rc.d
	chmod +x system/usr/sbin/policy-rc.d
	echo "127.0.0.1 localhost $HOSTNAME" >system/etc/hosts
	mknod -m 666 system/dev/fuse c 10 229
	mknod -m 600 system/dev/loop-control c 10 237
	for i in {0..255}; do
		mknod -m 600 "system/dev/loop$i" b 7 "$i"
	done
	inside system 'apt-get -qq update
		apt-get -qq autoclean
		apt-get -qq install sudo busybox rust-coreutils
		useradd --create-home user
		mkdir /opt/busybox /opt/uutils /srv/huffleraft
		busybox --install -s /opt/busybox
		ln -s /usr/lib/cargo/bin/coreutils/* /opt/uutils'
	printf '%s\n' 'Defaults env_keep += http_proxy' 'user ALL = NOPASSWD: ALL' \
		>system/etc/sudoers.d/user
}

step base "$(date +%F)"
step system "$(date +%F)"
# A changed file gets the present time, so that it is always rebuilt.
(cd "$top" && rsync -rlp --checksum --delete "${SOURCES[@]}" .ci .clang-* \
	.shellcheckrc CONTRIBUTING.md tests "$OLDPWD/system/srv/huffleraft")
inside system 'chown -R user: /srv/huffleraft'
