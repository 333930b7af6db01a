#!/bin/sh
#
# Tests .status, .status.json and .health on one node. Their fields are right,
# they do not appear in listings, and they cannot be changed.

. "$(dirname "$0")/../lib/lib.sh"

need_fuse

applied() {
	status_of applied
}

grows() {
	before=$(applied)
	in_shell sh 'echo v >"$1"' "$MNT/key"
	after=$(applied)
	echo "applied: $before, then $after"
	[ "$after" -gt "$before" ]
}

json() {
	limit python3 -c 'import json, sys
status = json.load(open(sys.argv[1]))
assert status["state"] == "leader", status
assert status["name"] == "n1", status
assert status["address"] == sys.argv[2], status
assert status["applied"] > 0, status
assert status["voters"] == 1, status
assert status["quorum"] is True, status' "$MNT/.status.json" "$ADDRESS"
}

same_in_json() {
	is "$(status_of "$1")" limit python3 -c 'import json, sys
print(json.load(open(sys.argv[1]))[sys.argv[2]])' "$MNT/.status.json" "$1"
}

# health_reports WORD: succeeds if a line of .health has that reason.
health_reports() {
	limit grep "^$1: " "$MNT/.health"
}

start_unjoined_node() {
	launch && poll has_state unjoined
}

# Reads .status.json a thousand times under load. Every read must parse.
answers_under_load() {
	limit "$TOOLS/loadcheck" load -j 4 -t 2000 "$WORK/journal" "$MNT/load" &
	loader=$!
	limit python3 -c 'import json, sys, time
worst = 0
for i in range(1000):
    begin = time.monotonic()
    with open(sys.argv[1]) as f:
        json.load(f)
    worst = max(worst, time.monotonic() - begin)
print("slowest: %.0f ms" % (worst * 1000))' "$MNT/.status.json"
	answered=$?
	wait "$loader" && [ "$answered" = 0 ]
}

must "the node starts" start_node
check "the state" is leader status_of state
check "the name" is n1 status_of name
check "the address" is "$ADDRESS" status_of address
check "the quorum" is "yes, 1 of 1 voters reachable" status_of quorum
check "no trouble" is none status_of trouble
check "the applied index grows by a write" grows
check "the lag is 0" is 0 status_of lag
check ".health is ok" holds "$MNT/.health" ok
check "it cannot be written" \
	fails_with "Permission denied" in_shell sh 'echo v >"$1"' "$MNT/.health"
check ".status.json is JSON and says the same" json
for key in id cluster state name term; do
	check "both say the same: $key" same_in_json "$key"
done
id=$(status_of id)

check "they are not listed" is key limit ls -A "$MNT"
check "find does not list them" is "$MNT
$MNT/key" limit find "$MNT"
check "tar does not archive them" is "./
./key" in_shell sh 'tar c -C "$1" . | tar t' "$MNT"
check "they cannot be written" \
	fails_with "Permission denied" in_shell sh 'echo v >"$1"' "$MNT/.status"
check "they cannot be removed" \
	fails_with "Operation not permitted" limit rm -f "$MNT/.status"
check "they are still there" is leader status_of state
check "a control directory cannot be removed" \
	fails_with "Operation not permitted" limit rmdir "$MNT/.rev"
check "other names with a dot can be created" \
	in_shell sh 'echo v >"$1"' "$MNT/.bashrc"
check "reserved names are allowed in subdirectories" \
	limit mkdir -p "$MNT/dir/.watch"
check "subdirectories have no control files" \
	fails_with "No such file" limit cat "$MNT/dir/.status"

must "a directory for the load is created" limit mkdir "$MNT/load"
check "they answer under load" answers_under_load
check "the node restarts" restart_node
check "the node keeps its ID" is "$id" status_of id
check ".health is still ok" holds "$MNT/.health" ok
check "the node stops" stop_node

rm -r "$DATA"
check "a node without a cluster starts" start_unjoined_node
check ".health says so" health_reports unjoined

finish
