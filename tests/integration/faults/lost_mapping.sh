#!/bin/sh
#
# Tests that a lost mapping is a power cut for its programs, and harms no others.
# lost_mapping.py has the cases, and databases.sh does the same with real databases.
#
# Usage: lost_mapping.sh [PATTERN [OPTION...]]
#   PATTERN  selects cases by name, as ^pause or clean_stop do, and . selects all;
#            default: the quick ones
#   OPTION   for every node

# shellcheck disable=SC2317 # The faults are called by name.
. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/keeper_lib.sh"
. "$(dirname "$0")/../lib/cells_lib.sh"

need_fuse
[ "$(id -u)" = 0 ] || skip_all "only root can run programs as another user"
# The cases of an outage repeat those of a pause, and some wait for the request timeout.
QUICK='^(kept_mount|none|pause|reload|short_outage|stop|traced)\.|^outage\.the_mapper_changes'
PATTERN=${1:-$QUICK}
[ $# = 0 ] || shift
NODE_OPTIONS="--config $WORK/conf $*"
chmod 755 "$WORK"

options_for() {
	case $1 in
	pause) echo --session-timeout 5s ;;
	*) echo --keep-mount ;;
	esac
}

set_timeout() {
	echo "request-timeout = $1" >"$WORK/conf"
}

# Node 3 lacks a quorum until its write-backs fail. Its timeout is short only meanwhile.
fault_outage() {
	start_cells
	set_timeout 3s
	must "n3 gets a short timeout" poll reload "$(pid_of 3)"
	pause_others
	fault_has_begun
	resume_others
	set_timeout 30s
	must "n3 gets a long timeout again" reload "$(pid_of 3)"
	fault_is_over
}

# Node 3 is traced, to show what a call costs.
fault_traced() {
	start_cells
	strace -f -p "$(cat "$WORK/d3/LOCK")" -e trace=openat -o "$WORK/trace" 2>"$WORK/tracer" &
	tracer=$!
	track_pid "$tracer"
	must "strace attaches" poll grep -q attached "$WORK/tracer"
	fault_has_begun
	kill "$tracer"
	wait "$tracer" 2>/dev/null
	untrack_pid "$tracer"
	fault_is_over
}

set_timeout 30s
run_cells python3 "$(dirname "$0")/lost_mapping.py" "$PATTERN"
finish
