#!/usr/bin/env bash
#
# Creates DIR/RELEASE/system afresh: a Debian without the dependencies, package lists
# or /dev/fuse, and with the account "user", who may not use sudo. Its only addition is
# ccache, which keeps its files in DIR/ccache between runs. Needs root.
#
# Usage: prepare.sh DIR RELEASE

set -euo pipefail

release=${2:?a Debian release}
top=$(cd "$(dirname "$0")/../../.." && pwd)
. "$top/packaging/root_lib.sh"
mkdir -p "$1/$release" "$1/ccache"
chmod 777 "$1/ccache"
cd "$1/$release"

step base "$release"
copy_base_for_tests system
rm system/dev/fuse system/dev/loop*
mkdir system/ccache
touch system/.dockerenv
inside system 'apt-get -qq update
	apt-get -qq install ccache
	rm -r /var/lib/apt/lists/*
	useradd --create-home user'
