#!/usr/bin/env bash
#
# Runs a test of the Ansible role in its own namespaces. First creates the system
# $BUILD/ansible/managed: a Debian 13 with sshd, sudo, Python and nginx, but without
# huffleraft. Run it through tests/system/archive/run.sh.
#
# Usage: run.sh TEST [ARGUMENT...]

set -euo pipefail

release=trixie # The Ansible of Debian 12 does not support Debian 14's Python.
top=$(cd "$(dirname "$0")/../../.." && pwd)
. "$top/packaging/root_lib.sh"

SETUP='apt-get -qq update
	apt-get -qq install curl nginx openssh-server python3 sudo
	systemctl disable nginx
	useradd --create-home --home-dir /var/lib/admin admin
	echo "admin ALL=(ALL) NOPASSWD: ALL" >/etc/sudoers.d/admin'

make_managed() {
	copy_base managed
	inside managed "$SETUP"
}

export DEBIAN=${BUILD:?a build directory}/ansible
mkdir -p "$DEBIAN"
(
	cd "$DEBIAN"
	flock 9
	step base "$release"
	step managed "$release $SETUP"
) 9>"$DEBIAN.lock" >&2
exec "$top/tests/integration/lib/isolated.sh" "$@"
