#!/bin/sh
#
# Makes every commit depend on a voter behind a slow link. Large writes must
# succeed without an election, and all data must cross the link once.
#
# Usage: slow_link.sh member|witness plain|tls

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/net_lib.sh"
. "$(dirname "$0")/../lib/slow_link_lib.sh"

need_fuse
need_net 3
set_rate 20 || skip_all "the kernel cannot limit the rate of a link"
# When the rate drops, BBR can stall for long enough to cause an election; see
# docs/reference/performance.md. It is the default of some kernels, and all have Reno.
for end in 1 3; do
	must "node $end uses Reno" \
		in_net "$end" sysctl -qw net.ipv4.tcp_congestion_control=reno
done
POLL_PERIOD=0.2
THIRD=$1
if [ "$2" = tls ]; then
	(umask 077 && head -c 32 /dev/urandom | base64 >"$WORK/token")
	NODE_OPTIONS="--cluster-token-file $WORK/token"
fi

# sends MEBIBYTES COMMAND...: expects success, and at most a fifth more traffic.
sends() {
	allowed=$(($1 * 1048576 * 12 / 10))
	shift
	sent=$(link_bytes)
	"$@" || return 1
	sent=$(($(link_bytes) - sent))
	echo "sent $sent bytes, allowed $allowed"
	[ "$sent" -le "$allowed" ]
}

must "a cluster with a far member starts" start_far_cluster
must "the quorum needs the far member" depend_on_link
term=$(status_field 1 term)
check "a copy at 20 Mbit/s crosses the link once" sends 4 copy_to 1 4
must "the link carries 4 Mbit/s" set_rate 4
check "an entry that outlasts the election timeout crosses once" \
	sends 2 copy_to 1 2
[ "$THIRD" = witness ] ||
	check "a large write at the far node succeeds" sends 1 copy_to 3 1
check "large writes cause no election" is "$term" status_field 1 term

must "the link carries 20 Mbit/s" set_rate 20
must "a cluster with a far member starts" start_far_cluster
must "the far member falls behind" fall_behind 20
check "missing entries cross the link once" sends 20 catch_up
check "no snapshot replaces those entries" not grep checkpoint-begun "$WORK/n1.log"

must "the link carries 30 Mbit/s" set_rate 30
must "a cluster with a far member starts" start_far_cluster
must "the far member falls behind" fall_behind 110
check "a snapshot crosses the link once" sends 110 catch_up
check "that catch-up has used a snapshot" grep checkpoint-sent "$WORK/n1.log"
[ "$THIRD" = witness ] ||
	check "the far node has the data" limit cmp "$WORK/m1/110" "$WORK/m3/110"
check "the nodes stop" stop_cluster
check_net_gone

finish
