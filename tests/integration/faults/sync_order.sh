#!/bin/sh
#
# Traces the daemon and huffctl, and checks that each change on disk is synced before
# the step that relies on it. A killed process loses no unsynced data, so the tests
# that kill cannot show this.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/deploy_lib.sh"
. "$(dirname "$0")/../lib/mirror_lib.sh"

strace -o /dev/null true || skip_all "strace cannot trace here"
export ASAN_OPTIONS=detect_leaks=0 # LeakSanitizer does not work under ptrace.
CALLS='/^(f(data)?sync|sync|rename|mkdir|mknod|(un|sym)?link|openat|pwrite|sendfile|fallocate|ftruncate)'
# With a filter on the status, strace prints each call on one line.
STRACE="strace --seccomp-bpf -fy -qq -s 0 -e status=successful,failed -e signal=none -e trace=$CALLS"

# traced TRACE ARGUMENT...: runs huffctl.
traced() {
	trace=$WORK/$1.trace
	shift
	# shellcheck disable=SC2086 # A list of words.
	limit $STRACE -o "$trace" "$HUFFCTL" "$@"
}

# in_order TRACE CHANGE SYNC [NEXT]: see sync_order.awk.
in_order() {
	awk -v change="$2" -v sync="$3" -v next_step="${4:-}" -v work="$WORK" \
		-f "$(dirname "$0")/sync_order.awk" "$WORK/$1.trace"
}

# ---- The traces -------------------------------------------------------

CONFIG=$WORK/node/node.conf SRC=$WORK/m1/app DIR=$WORK/local/app
track_mount "$WORK/m1"
# shellcheck disable=SC2086 # A list of words.
background node $STRACE -o "$WORK/node.trace" "$HUFFCTL" init --config "$CONFIG" \
	--listen "$(address_of 1)" --mount "$WORK/m1" --data-dir "$WORK/var/data" --no-inotify
must "a node is set up" prints node 'huffctl join'
must "a source is created" limit mkdir "$SRC"
shared 'echo 1 >a'
locally 'echo local >a'

# A stand-in for systemd, which accepts every request.
mkdir -p /run/systemd/system /etc/systemd/system/multi-user.target.wants
ln -s /bin/true "$BIN/systemctl"
must "the source is deployed" traced deploy deploy add --yes "$SRC" "$DIR" --reload true
shared 'echo fatal >a'
must "a change is taken back" fails_with 'taken back' \
	traced rollback deploy run --once "$SRC" "$DIR" --reload '! grep fatal a'
must "the deployment is removed" traced remove deploy remove "$DIR" --mount "$WORK/m1"
rm -r /run/systemd

imitate_ssh
serves n1 "$SRC"
install_mirror OFFER_PERIOD=0.2
# shellcheck disable=SC2086 # A list of words.
background mirror $STRACE -D -o "$WORK/mirror.trace" \
	huffleraft-mirror follow n1 "$WORK/mirror" -- touch "$WORK/reloaded"
must "the source is mirrored" poll test -e "$WORK/reloaded"
must "the mirror stops" unfollow mirror

mkdir "$WORK/backups"
must "a backup is saved" traced backup snapshot rotate "$WORK/backups" --mount "$WORK/m1"
must "it is restored" traced restore snapshot restore "$WORK"/backups/* --data-dir "$WORK/new/data"
must "the copy is recovered" traced recover recover --yes --data-dir "$WORK/new/data"

check "a running node syncs its applied index" poll grep -q 'fdatasync.*/applied>' "$WORK/node.trace"
check "an idle node starts the writeback of the Raft log's end" \
	poll grep -q 'sync_file_range.*/synced>' "$WORK/node.trace"
must "it has a spare segment and a ballast" poll ls "$WORK/var/data/log/spare" "$WORK/var/data/ballast"
must "the last node stays" fails_with 'not empty' traced refusal leave --yes --config "$CONFIG"
must "the node leaves" traced leave leave --yes --force --config "$CONFIG"
must "its trace ends" exits node 0

# ---- The order --------------------------------------------------------

W=/local/.app.deploy
# The mirror's rows also accept uutils, whose "sync FILE" syncs all file systems.
# trace | what must be durable | the change | its sync | the step that relies on it
while IFS='|' read -r trace subject change sync next; do
	check "$trace: $subject is synced in time" in_order "$trace" "$change" "$sync" "$next"
done <<END
node|the token|pwrite /node/node.token|fsync /node/node.token|pwrite /node/node.conf
node|the configuration's name|pwrite /node/node.conf|fsync /node|rename .*/identity
node|the ballast|fallocate .*/ballast.tmp|fsync .*/ballast.tmp|rename .*/ballast
node|the spare segment's name|rename .*/spare|fsync /var/data/log
node|the Raft log's end at a stop|pwrite .*/synced|fsync .*/synced
node|each record of the Raft log|pwrite .*/log-0*1|fsync .*/log-0*1|pwrite .*/synced
leave|the mark of a removed node|mknod .*/removed.tmp|fsync /var/data|unlink /var/data[/ ]
leave|the removal of the data|unlink /var/data vote|fsync /var/data|unlink /var/data/identity
leave|the removal of the identity|unlink /var/data/identity|fsync /var/data|unlink /node/node.token
leave|the token's removal|unlink /node/node.token|fsync /node|unlink /node/node.conf
backup|a backup|open .*-partial[.].*|fsync .*-partial[.].*|rename
backup|the name of a saved backup|rename .*-partial|fsync /backups|rename
backup|the name of a rotated backup|rename .*snap|fsync /backups
restore|a new parent directory|mkdir /new|fsync |rename
restore|a new data directory|mkdir /new/data|fsync /new|rename
restore|the vote's name|rename .*/vote|fsync /new/data|mkdir .*/log
restore|the Raft log's directory|mkdir .*/log|fsync /new/data|pwrite .*/synced
restore|a segment's header|pwrite .*/spare.tmp|fsync .*/spare.tmp|rename .*/log-
restore|a segment's name|rename .*/log-0*1|fsync .*/log|pwrite .*/synced
restore|the Raft log's end|pwrite .*/synced|fsync .*/synced|rename .*/identity
restore|the name of the Raft log's end|pwrite .*/synced|fsync /new/data|rename .*/identity
recover|a copied database file|sendfile .*/CURRENT|fsync .*/db-2/CURRENT|rename
recover|the new database's name|mkdir .*/db-2|fsync /new/data|rename .*/identity
deploy|the link that enables the unit|rename /etc/.*conf|fsync .*/multi-user.target.wants
deploy|a staged file|pwrite $W/new/.*|syncfs $W|rename new stage
deploy|a file for the rollback|link .* kept/.*|syncfs $W|rename before.tmp
deploy|the start of a switch|rename offer next|fsync $W|rename reserve reload
deploy|a saved local file|link .* $W/saved/0001 a|fsync $W/saved/0001|rename stage/
deploy|a deployed file|rename stage/.*|syncfs $W|rename next base
deploy|the end of a switch|rename next base|fsync $W|unlink reload
deploy|the end of a reload|unlink reload|fsync $W|unlink $W before
rollback|the reason for a rollback|rename next base|open_dsync edit|rename before back
rollback|the start of a rollback|rename before back|fsync $W|rename kept/
rollback|the earlier listing|link kept/base base|fsync $W|unlink back
rollback|the end of a rollback|unlink back|fsync $W|unlink $W/kept
remove|the removal of a unit's settings|unlink /etc/.*conf|fsync /etc/huffleraft-deploy
mirror|a received copy|symlink .*/work/current|syncfs /mirror|rename .* [./]*current
mirror|the link to the current copy|rename .* [./]*current|f?sync( /mirror)?|open /reloaded
END

# ---- Read barriers of huffctl -----------------------------------------

# A lookup or .revision passes a read barrier, but .status.json does not.
check "init waits for a read barrier" grep -q m1/huffctl-join "$WORK/node.trace"
check "leave counts the files after a read barrier" \
	in_order refusal 'open /m1/huffctl-join' 'open /m1/.status.json'
check "deploy reads the members after a read barrier" \
	in_order remove 'open /m1/.revision' 'open /m1/.status.json' 'open /m1/.huffctl-deploy'

# ---- A sync that fails ------------------------------------------------

# Fails the first sync of a new table. Closing the database would ignore that error.
recover_with_bad_disk() {
	# shellcheck disable=SC2046 # A list of words.
	limit strace -f -o /dev/null -e inject=fdatasync:error=EIO:when=1 \
		$(seq -f "-P$DATA/db-3/%06g.sst" 200) "$HUFFCTL" recover --yes --data-dir "$DATA"
}

DATA=$WORK/new/data
must "the recovered node starts" start_node
must "its Raft log gets an entry" limit mkdir "$MNT/unflushed"
must "it is killed" kill_node
check "recover fails if it cannot sync the replayed entries" \
	fails_with 'Input/output error' recover_with_bad_disk

finish
