#!/bin/sh
#
# Tests the defaults of huffctl init and join without systemd, and what they and
# doctor say about the risks that remain.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/setup_lib.sh"

need_fuse

# at I ARGUMENT...: runs huffctl for node I.
at() {
	node=$1
	shift
	limit "$HUFFCTL" "$@" --mount "$(mount_of "$node")"
}

said() {
	cat "$WORK/notes" && grep -qF -- "$1" "$WORK/notes"
}

joins() {
	join_node "$@" 2>"$WORK/notes" || ! cat "$WORK/notes"
}

# notices I OTHER: expects an inotify event on node I for a write on OTHER.
notices() {
	limit inotifywait --event create "$(mount_of "$1")" >"$WORK/events" 2>&1 &
	poll grep -q established "$WORK/events" &&
		limit touch "$(mount_of "$2")/from$2" && wait "$!" && rm "$WORK/events"
}

must "init creates a cluster" init_node 1
check "init says that one voter tolerates no failure" said "one voter and tolerates no failure"
check "init says how to read without a quorum" said "config set without-quorum read-only"
check "init says that nothing takes backups" said "No timer backs this node up"
check "a second node joins" joins 2
check "join says that two voters are both needed" said "it needs both"
check "init turns on inotify" notices 1 2
check "join turns on inotify" notices 2 1
check "a repeated join does not pretend to turn inotify off" \
	exits_with 2 "other settings" join_node 2 --no-inotify

check "reads without a quorum are allowed" at 1 config set without-quorum read-only
check "a third node joins with --no-inotify" joins 3 --no-inotify --no-backup
check "join says that three voters tolerate one failure" said "3 voters and tolerates the failure of 1"
check "join knows of read-only" said "reads come from this node's copy"
check "join calls no running member unreachable" not said unreachable
check "the third node is configured without inotify" grep -x "inotify = false" "$WORK/n3/node.conf"
check "a repeated join succeeds" joins 3
check "a repeated join leaves inotify off" grep -x "inotify = false" "$WORK/n3/node.conf"

(umask 077 && head -c 32 /dev/urandom >"$WORK/n1/node.token.next")
check "doctor warns halfway through a token rotation" \
	poll exits_with 1 "rotation is unfinished" at 1 doctor
rm "$WORK/n1/node.token.next"
check "doctor is content with one token" poll lacks rotation doctor_output at 1 doctor

check "the third node stops" stop_daemon "$WORK/n3/node.data"
check "a node joins with --replace from a new address" joins 4 --replace
check "join says that --replace has left the dead member" said "removes no member with another"
cp "$WORK/notes" "$WORK/captured"
check "the command that join prints removes the dead member" remove_as_advised 4
check "three members remain" poll sees 1 3 3

check "config set points out a quota without a unit" \
	exits_with 0 "only 20 bytes" at 1 config set quota-bytes 20
check "config set points out a file size without a unit" \
	exits_with 0 "only 20 bytes" at 1 config set max-value-bytes 20
check "config set has no remark on a usual quota" \
	is "quota-bytes is now 20GiB for all members." eval 'at 1 config set quota-bytes 20G 2>&1'

for i in 4 2 1; do
	check "node $i stops" stop_daemon "$WORK/n$i/node.data"
done
finish
