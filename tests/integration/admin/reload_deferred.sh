#!/bin/sh
#
# Reloads a node while open files have a deferred change in each state that can last.
# reload_deferred.py has the cases.
#
# Usage: reload_deferred.sh [RELEASE]    the first daemon is of this release

. "$(dirname "$0")/../lib/lib.sh"
need_fuse
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/release_lib.sh"
. "$(dirname "$0")/../lib/keeper_lib.sh"

is_inspectable || skip_all "$NOT_INSPECTABLE"
if [ $# = 1 ]; then
	select_release "$1"
	must "the release is built" build_release
	install_program "$OLD"
fi

must "two nodes start" start_cluster 2 --keep-mount --max-value-bytes 64K
install_program "$BUILT"
check "each deferred change ends after a reload as it does without one" \
	limit python3 "$(dirname "$0")/reload_deferred.py" "$WORK/m2" "$WORK/m1" \
	"$HUFFCTL" reload "$(pid_of 2)"
check "the nodes stop" stop_cluster
finish
