#!/bin/sh
#
# Manages a cluster with huffctl, including the commands that
# docs/operate/members.md shows for that.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/docs_lib.sh"

need_fuse
# The checks name the leader, so no stall of the machine may cause an election.
NODE_OPTIONS="--request-timeout 50s --election-timeout 20s --heartbeat-interval 300ms"

# row_is NAME TEXT: succeeds if the member's row continues with TEXT after its
# ID, with single spaces.
row_is() {
	ctl_on 1 member list | tr -s ' ' | grep "^$1 " | cut -d ' ' -f 4- |
		grep -x -- "$2"
}

# json_is EXPECTED EXPRESSION ARGUMENT...: evaluates Python on the output, j.
json_is() {
	value=$1
	expression=$2
	shift 2
	ctl_on 1 "$@" --json >"$WORK/json" && is "$value" python3 -c \
		"import json, sys; j = json.load(sys.stdin); print($expression)" \
		<"$WORK/json"
}

start_empty() {
	launch_node "$@" && node_becomes "$1" unjoined
}

VERSION=$("$HUFFCTL" --version | cut -d ' ' -f 2)

NODE_OPTIONS="$NODE_OPTIONS --quota-bytes 1M"
must "one node starts" start_cluster 1
check "two empty nodes start" eval 'start_empty 2 && start_empty 3'
check "member add" is "$(address_of 2) is now a voter" \
	ctl_on 1 member add "$(address_of 2)"
check "doctor warns of two voters" poll exits_with 1 "0 more may fail" ctl_on 1 doctor
check "member add, again" ctl_on 1 member add "$(address_of 3)"
check "the nodes connect" all_connected 1 2 3
check "the leader's row" poll row_is n1 "leader 0 $VERSION ok"
check "a follower's row" poll row_is n3 "voter 0 $VERSION ok"
check "the summary" poll exits_with 0 "Quorum:  yes, 3 of 3" ctl_on 1 status
check "status --json" poll json_is "leader 3 ['ok']" \
	'j["status"]["state"], len(j["members"]), j["health"]' status
check "member list --json" json_is "n1 n2 n3" \
	'*sorted(m["name"] for m in j)' member list
check "doctor is content" poll ctl_on 1 doctor
check "doctor has the same topics in JSON" poll eval 'json_is \
	"$(ctl_on 1 doctor | grep -oP "^\w+ +\K\w+" | paste -sd " ")" \
	"*(f[\"topic\"] for f in j[\"findings\"])" doctor'
for topic in health quorum sync network clock disk quota encryption upgrade; do
	check "it examines: $topic" poll eval \
		"ctl_on 1 doctor | grep -E '^(ok|note) +$topic '"
done
check "the quota fills" limit dd if=/dev/urandom of="$WORK/m1/big" bs=900K count=1
check "a put beyond it gets the figures" exits_with 1 \
	"--quota-bytes would be exceeded, with 921600 of 1048576 bytes in use" \
	in_shell sh 'head -c 200000 /dev/zero | "$1" put "$2"' "$HUFFCTL" "$WORK/m2/more"
check "doctor warns of it" exits_with 1 "87% of --quota-bytes" ctl_on 1 doctor
check "doctor warns of the quota in JSON" exits_with 1 \
	'{"level":"warning","topic":"quota","text":"87% of --quota-bytes is used","remedy":"Remove' \
	ctl_on 1 doctor --json
check "the file is removed" limit rm "$WORK/m1/big"

# ---- Errors -----------------------------------------------------------

check "a failure shows the daemon's reason" \
	exits_with 1 "huffctl: cannot add $(address_of 9): connection refused" \
	ctl_on 1 member add "$(address_of 9)"
check "the next failure has its own" exits_with 1 "is already a voter" \
	ctl_on 1 member add "$(address_of 2)"
check "an unknown member" exits_with 1 'no member has' ctl_on 1 member remove n9
for bad in host:port host:0 host:65536 host:1x :1; do
	check "$bad is no address" exits_with 2 "not HOST" ctl_on 1 member add "$bad"
done
check "a directory of the user" limit mkdir "$WORK/m1/a:1"
check "add cannot leave .join" exits_with 2 "not HOST" ctl_on 1 member add ../b:1
check "member remove takes no path out of its directory" exits_with 1 "no member has" ctl_on 1 member remove ../a:1
check "the tree is unchanged" is "a:1" limit ls "$WORK/m1"
check "errors have no control characters" exits_with 1 '"\0033[2J"' \
	ctl_on 1 leader "$(printf '\033[2J')"

# ---- Leadership -------------------------------------------------------

# A transfer is refused while the member lags.
check "leader, by name" poll ctl_on 1 leader n2
check "node 2 leads" poll is "n2 $(address_of 2)" ctl_on 1 leader
check "by address" poll ctl_on 1 leader "$(address_of 3)"
check "node 3 leads" node_becomes 3 leader
check "by ID" poll ctl_on 1 leader "$(status_field 1 id)"
check "node 1 leads" node_becomes 1 leader

# ---- The documented commands ------------------------------------------

check "two more nodes start" eval 'start_empty 4 && start_empty 5'
select_node 1
check "Change members: huffctl" run_documented "Change members by hand"
check "node 4 is a voter" poll row_is n4 "voter 0 $VERSION ok"
check "node 2 leads" node_becomes 2 leader
check "node 3 is removed" node_becomes 3 removed
check "it shows no outdated table" eval \
	'limit "$HUFFCTL" status --mount "$WORK/m3" | tail -n 1 | grep removed:'
check "Change members: control files" run_documented "Change members by hand" 2
check "node 1 leads" node_becomes 1 leader
check "Change a setting" run_documented "Change a setting"
check "Troubleshoot" poll run_documented Troubleshoot

# ---- Failures ---------------------------------------------------------

check "a follower dies" kill_node_of 2
check "the table shows it" poll row_is n2 "voter .* unreachable.*"
check "doctor names it" poll exits_with 1 "the voter n2 is unreachable" ctl_on 1 doctor
check "a removal that would cost the quorum" exits_with 75 \
	"without n5 there would be no quorum, with 1 of 2 voters reachable; first start n2" \
	ctl_on 1 member remove n5
rm -r "$WORK/d2"
check "the follower is reinstalled" start_empty 2
select_node 1
check "the table says so" poll eval 'ctl_on 1 status | grep -A 1 "^n2 .* unreachable" |
	grep "^  .*no data of this cluster; stop that node, and then run huffctl member remove"'
check "a script gets only rows, each with all columns" is 7 \
	eval 'ctl_on 1 member list | awk "{ print NF }" | sort -u'
check "a terminal gets the reason too" exits_with 0 "no data of this cluster" \
	limit script -qec "$HUFFCTL member list --mount $MNT" /dev/null
check "doctor suggests member remove" exits_with 1 "then run huffctl member remove." ctl_on 1 doctor
check "member remove, by name" is "n2 was removed" ctl_on 1 member remove n2
check "node 1 restarts alone" eval 'stop_cluster &&
	launch_node 1 --request-timeout 300ms --election-timeout 300ms \
		--heartbeat-interval 30ms &&
	poll_while_running 1 test -e "$MNT/.status"'
check "status needs no quorum" poll exits_with 0 "Quorum:  no, 1 of 2" ctl_on 1 status
check "doctor works without a quorum" exits_with 1 "this node has no quorum" ctl_on 1 doctor
check "there is no leader" exits_with 75 "no leader" ctl_on 1 leader
check "a change is not applied" exits_with 75 "not applied: no leader" \
	ctl_on 1 member remove "$(address_of 5)"
check "a leadership transfer fails without a quorum" exits_with 75 "not applied: no leader" \
	ctl_on 1 leader "$(address_of 5)"
check "the node stops" stop_cluster

finish
