# shellcheck shell=sh
# A cluster whose node 3 is behind a slow link; source after net_lib.sh. Node 1
# leads, and the nodes have the default timeouts.

NODE_OPTIONS=--insecure
THIRD=member # Or "witness".

# set_rate MBIT: limits both directions of node 3's link.
set_rate() {
	set -- root tbf rate "$1mbit" burst 16k latency 100ms
	in_net 0 tc qdisc replace dev "${PREFIX}p3" "$@" &&
		in_net 3 tc qdisc replace dev "${PREFIX}v" "$@"
}

# Prints how many bytes the link has carried to node 3, with all headers.
link_bytes() {
	in_net 0 tc -s qdisc show dev "${PREFIX}p3" | awk '$1 == "Sent" { print $2 }'
}

launch_third() {
	if [ "$THIRD" = member ]; then
		launch_node 3 --join "$(address_of 1)"
		return
	fi
	# shellcheck disable=SC2086 # A list of words.
	ip netns exec "${PREFIX}3" "$HUFFLERAFT" --witness --foreground --name n3 \
		--data-dir "$WORK/d3" --listen "$(address_of 3)" \
		--join "$(address_of 1)" $NODE_OPTIONS >>"$WORK/n3.log" 2>&1 &
	track_pid "$!"
	echo "$!" >"$WORK/n3.pid"
}

# put I FILE TEXT
put() {
	in_shell sh 'echo "$2" >"$1"' "$WORK/m$1/$2" "$3" 2>/dev/null
}

# copy_to I MEBIBYTES: writes incompressible files, each with one call.
copy_to() {
	for file in $(seq "$2"); do
		limit dd if=/dev/urandom of="$WORK/m$1/$file" bs=1M count=1 \
			iflag=fullblock status=none || return 1
	done
}

# Starts a new cluster, in place of any earlier one.
start_far_cluster() {
	stop_any_nodes && rm -rf "$WORK"/d[1-3] && start_cluster 2 && launch_third &&
		poll is_connected 1 3 && poll put 1 .leader n1
}

# Stops node 2, so that every commit needs the slow link.
depend_on_link() {
	stop_node_of 2 && poll put 1 key before
}

# fall_behind MEBIBYTES: leaves only node 1 running, that far ahead of node 3.
fall_behind() {
	stop_node_of 3 && copy_to 1 "$1" && stop_node_of 2
}

# Starts node 3, and waits until the cluster writes again.
catch_up() {
	launch_third && poll put 1 key after
}
