#!/usr/bin/env bash
#
# Creates DIR/system, a Debian testing with a copy of this source tree and without
# its dependencies. The account "user" owns the copy, and may use sudo and FUSE. A
# system from the same day is kept, with its packages and its build. Needs root.
#
# Usage: prepare.sh DIR

set -euo pipefail

release=testing
top=$(cd "$(dirname "$0")/../../.." && pwd)
. "$top/packaging/root_lib.sh"
mkdir -p "${1:?a directory}"
cd "$1"

make_system() {
	copy_base_for_tests system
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
(cd "$top" && rsync -rlp --checksum --delete "${SOURCES[@]}" "${TEST_SOURCES[@]}" \
	"$OLDPWD/system/srv/huffleraft")
inside system 'chown -R user: /srv/huffleraft'
