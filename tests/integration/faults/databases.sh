#!/bin/sh
#
# Runs LMDB, tdb, Berkeley DB and SQLite's WAL mode through each fault of their node.
# No reported commit may be lost. database_faults.py has the matrix.
#
# Usage: databases.sh [PATTERN [OPTION...]]
#   PATTERN  selects cells by name, as outage.killed_here.lmdb_odd, ^pause or tdb$ do
#   OPTION   for every node

# shellcheck disable=SC2317 # The faults are called by name.
. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/net_lib.sh"
. "$(dirname "$0")/../lib/keeper_lib.sh"
. "$(dirname "$0")/../lib/cells_lib.sh"

need_fuse
/usr/bin/python3 -c 'import bsddb3, lmdb, tdb' 2>/dev/null ||
	skip_all "this needs python3-bsddb3, python3-lmdb and python3-tdb"
need_net 3
PATTERN=${1:-.}
[ $# = 0 ] || shift
NODE_OPTIONS="--insecure --request-timeout 3s $*"

options_for() {
	case $1 in
	reload) echo --keep-mount --request-timeout 60s ;;
	short_outage) echo --request-timeout 60s ;;
	pause | partition) echo --session-timeout 5s ;;
	kept_mount) echo --keep-mount ;;
	esac
}

# Unlike a paused node, node 3 lets its programs' calls time out.
fault_partition() {
	start_cells
	lose_session alone 3
	heal
	must "n3 returns" node_serves 3
	fault_is_over
}

# No node has a quorum, so write-backs fail, and all sessions stay.
fault_outage() {
	start_cells
	must "the network fails" eval 'alone 3 && alone 2'
	must "n3 loses its quorum" poll lacks_quorum
	fault_has_begun
	must "a call times out" refuses_reads 3
	heal
	must "n3 returns" node_serves 3
	fault_is_over
}

fault_crash() {
	restart_after kill_node_of
}

run_cells /usr/bin/python3 "$(dirname "$0")/database_faults.py" "$PATTERN"
check_net_gone
finish
