# shellcheck shell=sh
# Runs the cells of a Python file (see cells.py) on three nodes; source after keeper_lib.sh.
#
# A cell's name begins with its fault, which is a function fault_NAME. That calls
# start_cells, fault_has_begun and fault_is_over in this order.
# The cells of one fault run side by side. The fault always hits node 3.
#
# The script's function `options_for FAULT` prints the options that the nodes need for a
# fault. Successive faults with the same options share a cluster.

# run_cells PYTHON FILE PATTERN: checks the cells whose names match the extended
# regular expression.
run_cells() {
	CELL_COMMAND="$1 -B $2"
	# shellcheck disable=SC2086 # A list of words.
	limit $CELL_COMMAND | grep -E -- "$3" >"$WORK/selected"
	must "a cell matches $3" test -s "$WORK/selected"
	CLUSTER_OPTIONS=
	# shellcheck disable=SC2013 # No name contains a space.
	for FAULT in $(sed 's/\..*//' "$WORK/selected" | uniq); do
		CELLS=$(grep "^$FAULT\." "$WORK/selected")
		rm -rf "$WORK/cells" && mkdir -m 777 "$WORK/cells"
		provide_cluster "--session-timeout 10m $(options_for "$FAULT")"
		"fault_$FAULT"
		for cell in $CELLS; do
			check "$cell" cell_passes "$cell"
		done
	done
	check "the nodes stop" stop_cluster
}

cell_passes() {
	WAIT_LIMIT=$TEST_TIMEOUT job_ends "cells/$1" 0
}

# provide_cluster OPTIONS
provide_cluster() {
	if [ "$1" = "$CLUSTER_OPTIONS" ]; then
		must "the nodes are still connected" all_connected 1 2 3
		return
	fi
	[ -z "$CLUSTER_OPTIONS" ] || check "the nodes stop before the fault $FAULT" stop_cluster
	rm -rf "$WORK"/d[123]
	CLUSTER_OPTIONS=$1
	# shellcheck disable=SC2086 # A list of words.
	must "three nodes start" start_cluster 3 $CLUSTER_OPTIONS
	can_map "$WORK/m1" || skip_all "this kernel has no shared mappings with direct I/O"
}

# Returns when all cells are ready for the fault.
start_cells() {
	for cell in $CELLS; do
		# shellcheck disable=SC2086 # A list of words.
		CALL_LIMIT=$TEST_TIMEOUT in_background "cells/$cell" 'exec "$@"' $CELL_COMMAND "$cell" "$WORK"
	done
	await_cells ready
}

# Returns when no cell needs the fault any longer.
fault_has_begun() {
	: >"$WORK/cells/begun"
	await_cells "done"
}

fault_is_over() {
	: >"$WORK/cells/over"
}

# await_cells STEP: a cell that fails must not hold the others up.
await_cells() {
	for cell in $CELLS; do
		WAIT_LIMIT=$TEST_TIMEOUT must "$cell is $1" poll has_reached "$cell" "$1"
	done
}
has_reached() {
	[ -e "$WORK/cells/$1.$2" ] || [ -e "$WORK/cells/$1.status" ]
}

# lose_session COMMAND...: silences node 3 with the command, until its session has expired
# and the cells are done.
lose_session() {
	must "n1 leads" poll ctl_on 1 leader n1
	must "n3 has an ephemeral file" in_shell sh \
		': >"$1" && setfattr -n user.huffleraft.ephemeral -v 1 "$1"' "$WORK/m3/session"
	must "n3 falls silent" "$@"
	fault_has_begun
	must "the session of n3 expires" poll is_absent "$WORK/m1/session"
}

lacks_quorum() {
	limit grep -q '^quorum: no' "$WORK/m3/.status"
}

# With a keeper, pid_of is not the daemon.
pause_others() {
	OTHERS="$(cat "$WORK/d1/LOCK") $(cat "$WORK/d2/LOCK")"
	# shellcheck disable=SC2086 # A list of words.
	must "n1 and n2 are paused" freeze $OTHERS
	must "n3 loses its quorum" poll lacks_quorum
}

resume_others() {
	# shellcheck disable=SC2086 # A list of words.
	kill -CONT $OTHERS
	must "n3 has a quorum again" node_serves 3
}

# ---- Faults -----------------------------------------------------------

fault_none() {
	start_cells
	fault_has_begun
	fault_is_over
}

fault_reload() {
	start_cells
	# shellcheck disable=SC2046 # huffctl must run in the node's network namespace.
	must "n3 reloads" limit $(prefix_of 3) "$HUFFCTL" reload "$(pid_of 3)"
	fault_has_begun
	fault_is_over
}

# Node 3 lacks a quorum, but for less than the request timeout.
fault_short_outage() {
	start_cells
	pause_others
	fault_has_begun
	resume_others
	fault_is_over
}

fault_pause() {
	start_cells
	lose_session freeze "$(pid_of 3)"
	kill -CONT "$(pid_of 3)"
	must "n3 returns" node_serves 3
	fault_is_over
}

# restart_after FUNCTION: the function ends the node, which then starts again.
restart_after() {
	start_cells
	must "n3 ends" "$1" 3
	fault_has_begun
	# shellcheck disable=SC2086 # A list of words.
	launch_node 3 $CLUSTER_OPTIONS
	must "n3 returns" node_serves 3
	fault_is_over
}

fault_stop() {
	restart_after stop_node_of
}

# The keeper replaces a crashed daemon.
fault_kept_mount() {
	start_cells
	select_node 3
	must "the daemon of n3 crashes" crash_daemon
	fault_has_begun
	must "n3 returns" node_serves 3
	fault_is_over
}
