#!/bin/sh
#
# Resets the connections of a healthy leader. The term must stay the same, and
# no write may fail.

TEST_TIMEOUT=${TEST_TIMEOUT:-300}
. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/net_lib.sh"

need_fuse
need_net 3
ROUNDS=10
# Below the shortest election timeout of RELAXED_OPTIONS.
WRITE_MS_MAX=1000

# reject I J: node I answers the packets of node J with resets.
reject() {
	in_net "$1" nft "add table inet cut
		add chain inet cut in { type filter hook input priority 0; }
		add rule inet cut in ip saddr 10.77.0.$2 reject with tcp reset"
}

# logged I EVENT: prints how often node I has logged the event.
logged() {
	grep -c " $2 " "$WORK/n$1.log"
}

# logged_since I EVENT COUNT: succeeds if there are more than COUNT now.
logged_since() {
	[ "$(logged "$1" "$2")" -gt "$3" ]
}

# writes_at I...: each of these nodes completes a write without delay.
writes_at() {
	for number in "$@"; do
		within "$WRITE_MS_MAX" in_shell sh 'echo value >"$1/key"' \
			"$WORK/m$number" || return 1
	done
}

reset_all_links() {
	lost2=$(logged 2 peer-lost)
	lost3=$(logged 3 peer-lost)
	in_net 1 ss --kill -Ht state established dst 10.77.0.0/24 &&
		poll logged_since 2 peer-lost "$lost2" &&
		poll logged_since 3 peer-lost "$lost3" && writes_at 1 2 3 &&
		all_connected 1 2 3
}

flap_one_link() {
	elections=$(logged 2 election-started)
	reject 1 2 && poll logged_since 2 election-started "$elections" &&
		writes_at 1 3 && heal && all_connected 1 2 3 && writes_at 2
}

repeat() {
	for _ in $(seq "$ROUNDS"); do
		"$1" || return 1
	done
}

term_is_unchanged() {
	for number in 1 2 3; do
		is "$TERM_BEFORE" status_field "$number" term || return 1
	done
}

must "three nodes start" start_cluster 3
TERM_BEFORE=$(status_field 1 term)

check "writes go on while both links are reset" repeat reset_all_links
check "no follower has started a pre-vote" \
	not grep election-started "$WORK/n2.log" "$WORK/n3.log"
check "the term is unchanged" term_is_unchanged

check "writes go on while one link refuses connections" repeat flap_one_link
check "the other follower has started no pre-vote" \
	not grep election-started "$WORK/n3.log"
check "the term is unchanged" term_is_unchanged

check "all stop" stop_cluster
check_net_gone
finish
