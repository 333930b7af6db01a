#!/bin/sh
#
# Tests huffctl leave, join --replace and init --restore, without systemd.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/setup_lib.sh"

need_fuse

M1=$(mount_of 1)

# hold_lock I: returns when a process, $HOLDER, has a lock through node I.
hold_lock() {
	flock --no-fork "$(mount_of "$1")/lock$1" sh -c ': >"$0"; exec sleep 600' \
		"$WORK/locked$1" &
	HOLDER=$!
	track_pid "$HOLDER"
	poll test -e "$WORK/locked$1"
}

# leave_after I COMMAND...: runs the command while node I's leave asks, and then agrees.
leave_after() {
	config=$WORK/n$1/node.conf
	shift
	{ poll grep -qs Continue "$WORK/screen" >&2 && "$@" >&2 && echo y; } |
		limit script -qefc "'$HUFFCTL' leave --config '$config'" "$WORK/screen"
}

must "two machines run init" eval 'init_node 2 && init_node 1'
check "join names the way out" exits_with 2 "run: huffctl leave --config" join_node 2
check "leave asks first" exits_with 2 "use --yes" \
	limit "$HUFFCTL" leave --config "$WORK/n2/node.conf" </dev/null
check "leave says what it would delete" grep -F "$WORK/n2/node.data" "$WORK/captured"
check "an empty cluster of one can leave" leaves 2
check "leave can be repeated" leaves 2
must "a machine that has left can join" join_node 2
check "leave does not end a cluster whose other member has left during the question" \
	exits_with 75 "has changed meanwhile" leave_after 1 poll leaves 2
must "that member joins again" join_node 2
must "a third node joins" join_node 3
check "its configuration lists both others" \
	grep "^join = .*$(address_of 2)" "$WORK/n3/node.conf"
check "a file is written" in_shell sh 'echo one >"$1/key"' "$M1"

# ---- Replacing

check "node 3 is lost" eval 'stop_daemon "$WORK/n3/node.data" && rm -r "$WORK/n3"'
check "node 1 notices" poll sees 1 2 3
check "node 1 cannot leave while the quorum needs it" poll stays 1 1 "would lose their quorum"
check "join without --replace names that option" exits_with 1 "use huffctl join --replace" join_node 3
must "a new node takes its place" join_node 3 --replace
check "the replacement has the file" holds "$(mount_of 3)/key" one
check "its daemon would replace nobody again" \
	not grep -a -e --replace "/proc/$(daemon_of 3)/cmdline"
check "there are three members" poll sees 1 3 3

# ---- Leaving

check "node 3 stops" stop_daemon "$WORK/n3/node.data"
check "it cannot remove itself" stays 3 1 "node.conf --force"
check "the printed command removes it" poll remove_as_advised 1
check "leave --force finishes after the removal" leaves 3 --force

check "programs on both nodes hold locks" eval 'hold_lock 1 && hold_lock 2'
check "node 2 stays for its own" poll stays 2 1 "locks"
kill "$HOLDER"
check "another node's data is not taken for its own" \
	stays 2 2 "does not use" --force --data-dir "$WORK/n1/node.data"
cp "$WORK/n2/node.conf" "$WORK/n2/other.conf"
check "leave refuses data that another configuration names" stays 2 2 "also names" --force
echo "cluster-token-file = $WORK/n2/../n2/node.token" >"$WORK/n2/other.conf"
echo mine >"$WORK/n2/node.data/notes"
check "it leaves" poll leave 2
check "leave keeps foreign and shared files" is "node.data/notes node.token other.conf" \
	sh -c 'cd "$1" && find * -type f | xargs' - "$WORK/n2"
check "one member is left" sees 1 1 1
rm "$WORK/n2/node.data/notes"

# ---- Restoring

check "a backup is saved" limit "$HUFFCTL" snapshot save "$WORK/backup" --mount "$M1"
check "the last member leaves by force" leaves 1 --force
check "a restore warns and asks" leaves_nothing 4 2 "cannot detect" \
	set_up init 4 --restore "$WORK/backup" </dev/null
head -c -9 "$WORK/backup" >"$WORK/cut"
check "a damaged backup leaves nothing" leaves_nothing 4 4 "$WORK/cut" \
	set_up init 4 --restore "$WORK/cut" --yes
must "the backup is restored" init_node 2 --restore "$WORK/backup" --yes
check "stdout has only the invitation" is 1 grep -c '' "$WORK/line"
check "the file is back" holds "$(mount_of 2)/key" one
must "the tree has only that file" limit rm "$(mount_of 2)/lock1" "$(mount_of 2)/lock2"
check "the last member stays for its files" stays 2 1 "the tree is not empty"
check "unless it is forced" leave 2 --force

# ---- Witnesses

check "a new cluster gets a witness" eval 'init_node 1 && join_node 3 --witness'
check "the witness prints an invitation" invite_at_witness 3
must "a file is written beside the witness" in_shell sh 'echo one >"$1/key"' "$M1"
check "the last member with a mount stays although a witness runs" poll stays 1 1 "the tree is not empty"
must "a node joins with the witness's invitation" join_node 4

finish
