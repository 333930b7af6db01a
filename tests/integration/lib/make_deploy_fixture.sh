#!/bin/sh
#
# Writes the fixture in tests/compat that deploy_released.sh opens. Run it as
# root, with the huffctl of RELEASE and a released daemon. Never regenerate an existing
# fixture. The archive holds a node's data, /etc/huffleraft-deploy, and three deployments:
#
#   unchanged      has a local edit
#   fatal          its last edit has failed to reload
#   git_and_links  its source has .git, and an absolute link
#
# Usage: HUFFLERAFT=DAEMON HUFFCTL=TOOL TOOLS=- tests/integration/lib/isolated.sh \
#            tests/integration/lib/make_deploy_fixture.sh RELEASE

# shellcheck disable=SC2119 # The options of add and once are optional.
[ "$PPID" != 1 ] || FIXED_WORK=/run/deployments # A deployment stores its paths.
. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/deploy_lib.sh"

RELEASE=${1:?a release}

must "a node starts" start_cluster 1

create_source unchanged
must "a deployment is added" add
locally 'echo mine >a'

create_source fatal
must "a deployment is added" add
shared 'echo fatal >a'
must "the edit fails" fails once
# Later releases would make the second retry themselves.
[ "$RELEASE" != 0.9.0 ] || must "a retry blames it too" exits_with 1 "taken back" once --reload true

create_source git_and_links
shared "mkdir .git && touch .git/index && ln -s $SRC/a link"
must "a deployment is added" add

must "the node stops" stop_cluster
check "the archive is created" sh -c 'cd "$1" && tar -cJ --format=posix --numeric-owner \
	--exclude ballast --exclude "LOG*" d1 local etc/huffleraft-deploy ./*.reloads >&3' sh "$WORK" \
	3>"$(dirname "$0")/../../compat/${RELEASE}_deploy.tar.xz"

finish
