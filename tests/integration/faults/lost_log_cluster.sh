#!/bin/sh
#
# Removes the end of the log on one of the two nodes that hold the last writes.
# That node must not form a quorum with the third, which would spread the loss.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse

SEGMENT=$WORK/d3/log/log-0000000000000001

write_values() {
	in_shell bash 'for i in $(seq 50); do
		echo "$2$i" >"$1/key" || exit 1
	done' "$WORK/m1" "$1"
}

truncated() {
	truncate -s 8192 "$SEGMENT"
}

zeroed() {
	truncated && truncate -s 4M "$SEGMENT"
}

missing() {
	rm "$SEGMENT"
}

third_is_refused() {
	select_node 3
	refuses 4 "$SEGMENT"
}

must "three nodes start" start_cluster 3
for loss in truncated zeroed missing; do
	check "$loss: n2 stops" stop_node_of 2
	check "$loss: n1 and n3 take writes" write_values "$loss"
	check "$loss: n1 is killed" kill_node_of 1
	check "$loss: n3 is killed" kill_node_of 3
	cp -a "$SEGMENT" "$WORK/intact"
	check "$loss: the segment of n3 loses its end" "$loss"
	launch_node 2
	check "$loss: n3 does not start" third_is_refused
	[ "$FAILED" = 0 ] || break
	launch_node 1
	for i in 1 2; do
		check "$loss: n$i serves" node_serves "$i"
		check "$loss: n$i has the last value" \
			holds "$WORK/m$i/key" "${loss}50"
	done
	mv "$WORK/intact" "$SEGMENT"
	launch_node 3
	check "$loss: n3 starts with its intact log" node_serves 3
done
check "the nodes stop" stop_cluster

finish
