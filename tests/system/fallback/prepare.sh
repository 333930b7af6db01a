#!/usr/bin/env bash
#
# Creates DIR/system afresh: a Debian that cannot install the dependencies, with a copy
# of this source tree. The account "user" owns the copy, and may use sudo. Needs root.
#
# Usage: prepare.sh DIR bullseye|trixie

set -euo pipefail

release=${2:?a Debian release}
top=$(cd "$(dirname "$0")/../../.." && pwd)
. "$top/packaging/root_lib.sh"
mkdir -p "$1"
cd "$1"

step base "$release"
copy_base_for_tests system
copy_sources system/srv/huffleraft "${TEST_SOURCES[@]}"
inside system 'apt-get -qq update
	apt-get -qq install procps sudo
	useradd --create-home user
	chown -R user: /srv/huffleraft'
printf '%s\n' 'Defaults env_keep += http_proxy' 'user ALL = NOPASSWD: ALL' \
	>system/etc/sudoers.d/user
