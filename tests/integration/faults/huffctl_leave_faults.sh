#!/bin/sh
#
# Tests huffctl leave, join --replace and init --restore when they are killed, and
# on nodes that are broken, removed, half set up or witnesses.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/setup_lib.sh"

need_fuse

COMPAT=$(dirname "$0")/../../compat
M1=$(mount_of 1)

lose() {
	stop_daemon "$WORK/n$1/node.data" && rm -r "$WORK/n$1"
}

start() {
	limit "$HUFFLERAFT" --keep-mount --config "$WORK/n$1/node.conf" && track_daemon "$1"
}

# killed_at CALLS N COMMAND I [OPTION...]: kills huffctl before that system call.
killed_at() {
	calls=$1 nth=$2 verb=$3 node=$4
	shift 4
	limit strace -o /dev/null -e "inject=$calls:signal=KILL:when=$nth" \
		"$HUFFCTL" "$verb" --yes --config "$WORK/n$node/node.conf" "$@"
	[ "$?" = 137 ]
}

has_no_files() {
	is "" find "$WORK/n$1" -type f
}

# ---- Old backups

xz -dc "$COMPAT/backup_1.xz" >"$WORK/backup"
is_newest() {
	limit python3 -c 'import json, sys; s = json.load(open(sys.argv[1]))
sys.exit(s["cluster_version"] != s["newest_version"])' "$M1/.status.json"
}
check "snapshot restore names init" exits_with 0 "huffctl init" \
	limit "$HUFFCTL" snapshot restore "$WORK/backup" --data-dir "$WORK/n1/node.data"
must "init takes the restored data" init_node 1 --yes
check "at the newest cluster version" is_newest
check "it stops" stop_daemon "$WORK/n1/node.data"
check "a stopped last member stays" stays 1 1 "only copy"
check "unless it is forced" leaves 1 --force
for n in 2 3 4 5 6 7 8 9 10 11 12 14; do
	check "a restore is killed at sync $n" killed_at fsync "$n" init 1 \
		--listen "$(address_of 1)" --restore "$WORK/backup"
	check "leave cleans up" eval 'leave 1 && has_no_files 1'
	rm -r "$WORK/n1"
done
must "the oldest backup is restored" init_node 1 --restore - --yes <"$WORK/backup"
check "at the newest cluster version" is_newest

# ---- Interruptions

finishes() {
	leave 2 && has_no_files 2 && sees 1 1 1
}
for calls in '?mknod,mknodat' kill; do
	must "node 2 joins" join_node 2
	check "leave is killed at $calls" killed_at "$calls" 1 leave 2
	check "a repeat finishes" poll finishes
done
n=1
while join_node 2 2>"$WORK/notes" && killed_at '?unlink,unlinkat' "$n" leave 2 2>"$WORK/notes"; do
	check "a repeat finishes after a kill at deletion $n" finishes
	n=$((n + 1))
done
check "every deletion was tried" eval '[ "$n" -gt 10 ] && has_no_files 2'

# ---- Nodes in other states

check "nodes 2 and 3 join" eval 'join_node 2 && join_node 3'
check "node 2 is removed" limit "$HUFFCTL" member remove "$(address_of 2)" --mount "$M1"
check "its advice is to leave" poll limit grep "huffctl leave" "$(mount_of 2)/.status.json"
check "it stops" stop_daemon "$WORK/n2/node.data"
check "the stopped node still knows that it may leave" leaves 2

for option in exit-on-remove=true read-mode=LEASE options=cache=5,inotify; do
	check "node 2 joins and stops" eval 'join_node 2 && stop_daemon "$WORK/n2/node.data"'
	echo "$option" >>"$WORK/n2/node.conf"
	must "it starts with $option" join_node 2
	check "node 2 leads with $option" poll limit "$HUFFCTL" leader "$(address_of 2)" --mount "$M1"
	check "it leaves" eval 'poll sees 2 3 3 && leaves 2'
	check "two members remain" poll sees 1 2 2
done

check "node 2 joins and stops" eval 'join_node 2 && stop_daemon "$WORK/n2/node.data"'
echo rolled-back >"$WORK/n2/node.data/quarantine"
check "a quarantined node stays" stays 2 1 quarantined
check "a running quarantined node cannot leave" eval 'start 2 && stays 2 1 quarantined'
check "by force, it removes no member" eval 'leaves 2 --force && sees 1 2 3'
must "it joins in its old place" join_node 2 --replace

kill -KILL "$(parent_of "$(daemon_of 2)")"
echo garbage >"$WORK/n2/node.data/identity"
check "a corrupt node stays" poll stays 2 1 corrupt
echo 'dta-dir = /x' >>"$WORK/n2/node.conf"
check "a node with a typo in its configuration cannot leave" stays 2 2 "unknown key" --force
check "it leaves, with its dead mount" leaves 2 --force --data-dir "$WORK/n2/node.data"

mkdir -p "$WORK/var/log" && : >"$WORK/var/log/messages"
echo "data-dir = $WORK/var" >"$WORK/n2/node.conf"
check "a directory that is no node's is kept" leaves 2 --force
check "with its files" is "$WORK/var/log/messages" find "$WORK/var" -type f
echo "name = two" >"$WORK/n2/node.conf"
check "leave guesses no directory" exits_with 2 "names no data directory" leave 2 --force
rm -r "$WORK/n2"

# ---- Replacing

check "join names --replace" leaves_nothing 2 1 "join --replace" join_node 2
mkdir "$WORK/n4"
sed "s,/n3/node\.\([dml]\),/n4/node.\1,; s/^listen.*/listen = $(address_of 4)/
	\$a advertise = $(address_of 3)" "$WORK/n3/node.conf" >"$WORK/n4/node.conf"
mkdir "$(mount_of 4)"
check "a member that is online is not replaced" exits_with 1 "is online" join_node 4 --replace
check "the members are unchanged" eval 'lose 4 && sees 1 2 3'
check "node 3 is lost too" lose 3
check "node 1 loses its quorum" poll limit grep '^quorum: no' "$M1/.status"
check "a node without a quorum cannot leave" stays 1 1 "no quorum"
# A request that a leader has begun ends with an unknown outcome, and not for lack of a quorum.
must "node 1 does not lead" poll lacks '^state: leader' limit cat "$M1/.status"
check "--replace names recover" leaves_nothing 2 1 "huffctl recover" join_node 2 --replace
check "node 1 recovers" eval 'stop_daemon "$WORK/n1/node.data" &&
	limit "$HUFFCTL" recover --yes --data-dir "$WORK/n1/node.data" && start 1'
must "join --replace works after the recovery" join_node 2 --replace --learner
check "the only voter stays" stays 1 1 "member promote"
check "a learner is replaced" eval 'lose 2 && join_node 2 --replace --learner'
check "the replacing learner leaves" leaves 2

# ---- A full disk

mkdir "$WORK/small" && mount -t tmpfs -o size=400m tmpfs "$WORK/small" &&
	track_mount "$WORK/small"
must "node 2 joins on a small disk" join_node 2 --data-dir "$WORK/small/data"
cat /dev/zero >"$WORK/small/filler" 2>/dev/null
check "it leaves when that is full" leaves 2
check "its directory is empty" is "" ls -A "$WORK/small/data"

# In another PID namespace, the number in LOCK is that of some other process.
sleep 600 &
BYSTANDER=$!
track_pid "$BYSTANDER"
must "node 2 joins again" join_node 2
echo "$BYSTANDER" >"$WORK/n2/node.data/LOCK"
check "leave stops its daemon, whatever LOCK says" leaves 2
check "leave stops no other process" not has_ended "$BYSTANDER"
kill "$BYSTANDER"

# ---- Witnesses

must "a witness joins" join_node 2 --witness
check "it cannot remove itself" stays 2 1 "a witness cannot"
check "the printed command removes it" remove_as_advised 1
check "the removed node leaves without --force" poll leaves 2
must "it joins again" join_node 2 --witness
check "the last member with a mount stays" stays 1 1 "the tree is not empty"
check "unless it is forced" leaves 1 --force
check "the witness has the last copy" poll stays 2 1 "only witnesses"
check "a lone witness invites a member" eval 'invite_at_witness 2 && join_node 1'
check "that member has the files" stays 1 1 "the tree is not empty"
check "the member leaves by force" leaves 1 --force
check "the witness leaves by force" leaves 2 --force

finish
