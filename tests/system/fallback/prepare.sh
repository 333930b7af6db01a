#!/usr/bin/env bash
#
# Creates DIR/system afresh: a Debian that cannot install the libraries, with a copy
# of this source tree. The account "user" owns the copy, and may use sudo. Needs root.
#
# Usage: prepare.sh DIR bullseye|bookworm

set -euo pipefail

release=${2:?a Debian release}
top=$(cd "$(dirname "$0")/../../.." && pwd)
. "$top/packaging/root_lib.sh"
mkdir -p "$1"
cd "$1"

step base "$release"
copy_base_for_tests system
# Imitate a mirror without backports: if apt-get update fetches their package lists,
# the hook deletes the lists and makes the update fail.
sed -i /backports/d system/etc/apt/sources.list
echo 'APT::Update::Post-Invoke { "! rm /var/lib/apt/lists/*backports* 2>/dev/null"; };' \
	>system/etc/apt/apt.conf.d/no-backports
copy_sources system/srv/huffleraft "${TEST_SOURCES[@]}"
inside system 'apt-get -qq update
	apt-get -qq install procps sudo
	useradd --create-home user
	chown -R user: /srv/huffleraft'
printf '%s\n' 'Defaults env_keep += http_proxy' 'user ALL = NOPASSWD: ALL' \
	>system/etc/sudoers.d/user
