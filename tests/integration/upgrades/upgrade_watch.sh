#!/bin/sh
#
# Starts this version's watch on a node of a release, and then reloads the node. An
# installation restarts the deployments in that order.
#
# Usage: upgrade_watch.sh RELEASE
#
# The release is built below $RELEASES.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/release_lib.sh"
. "$(dirname "$0")/../lib/keeper_lib.sh"
. "$(dirname "$0")/../lib/background_lib.sh"

need_fuse
select_release "${1:?a release}"

change() {
	in_shell sh "cd '$MNT' && $1"
}

must "the release is built" build_release
install_program "$OLD"
must "a node of the release starts" start_node --keep-mount
must "a tree is linked" change 'mkdir one && echo 1 >one/config && cp -al one two'
background watch "$HUFFCTL" watch "$MNT/two" -- echo ran
must "the watch starts" prints watch ran
must "two directories change" change 'mkdir one/new two/new'
check "the watch works with the release's daemon" prints watch "create two/new"

install_program "$BUILT"
must "the node reloads" reload "$NODE_PID"
must "the link is written" change 'echo 2 >one/config'
check "the watch reports a hard link after the upgrade" prints watch "modify two/config"
must "the watch ends" ends_on watch TERM 143

finish
