#!/bin/sh
#
# Runs the transcripts of docs/use/keys.md as an ordinary user on one of three nodes,
# and its last section after the other two have stopped.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/background_lib.sh"

need_fuse
[ "$(id -u)" = 0 ] || skip_all "a private /mnt needs root"
[ "$PPID" = 1 ] || skip_all "it changes /mnt, so it needs isolated.sh"
SOURCE=$(cd "$(dirname "$0")/../../.." && pwd)
AS_USER="setpriv --reuid 65534 --regid 65534 --clear-groups
	env HOME=$WORK/home TMPDIR=$WORK/home PATH=$WORK:/usr/bin:/bin"

# The source tree and the build directory may be closed to other users.
chmod 755 "$WORK"
cp "$HUFFCTL" "$SOURCE/tests/integration/lib/transcript.py" "$WORK"
install -d -o 65534 "$WORK/home"
sed '/^## Without a quorum/,$d' "$SOURCE/docs/use/keys.md" >"$WORK/with_quorum"
sed -n '/^## Without a quorum/,$p' "$SOURCE/docs/use/keys.md" >"$WORK/without_quorum"

follows() {
	# shellcheck disable=SC2086 # A list of words.
	(cd "$WORK" && limit $AS_USER transcript.py "$1")
}

# start_on_kv [OPTION...]: starts node 4 on /mnt/kv.
start_on_kv() {
	select_node 4
	MNT=/mnt/kv
	launch --name n4 --join "$(address_of 1)" "$@"
	poll limit test -d /mnt/kv/app
}

reloads() {
	grep -c '^reloaded$' "$WORK/watch.out"
}

# The script exits with 0 when it has compared the list.
has_compared() {
	grep -qx "compared $(limit cat /mnt/kv/.revision)" "$WORK/watch.out"
}

must "the test has its own /mnt" sh -c 'mount -t tmpfs -o mode=755 tmpfs /mnt && mkdir /mnt/kv'
must "two nodes start" start_cluster 2
must "the user gets a directory" limit install -d -o 65534 -g 65534 "$WORK/m1/app"
# shellcheck disable=SC2086 # A list of words.
must "the user's node starts" start_on_kv $NODE_OPTIONS
must "the user's node votes" poll is_connected 1 3
check "the transcripts of use/keys.md print what it shows" follows with_quorum

# load NAME: runs the guide's script on standard input, for a directory of the user.
load() {
	# shellcheck disable=SC2086 # A list of words.
	limit $AS_USER sh -c 'python3 ~/load "$0"' "/mnt/kv/app/$1"
}

# etcd_dump KEY...: prints a dump of these keys, in printf's %b, without values.
etcd_dump() {
	for key; do
		printf '{"key":"%s"}\n' "$(printf %b "$key" | base64 -w 0)"
	done | paste -sd , | sed 's/.*/{"header":{},"kvs":[&]}/'
}

refuses_keys() {
	reason=$1
	shift
	etcd_dump /a "$@" | exits_with 1 "$reason" load refused && not limit test -e /mnt/kv/app/refused
}

# The output of etcdctl 3.4.
echo '{"header":{"cluster_id":15118495548433857066,"member_id":13668033151171901709,"revision":5,"raft_term":2},
"kvs":[{"key":"Ly1kYXNo","create_revision":4,"mod_revision":4,"version":1,"value":"LTE="},
{"key":"L2Jpbv8=","create_revision":5,"mod_revision":5,"version":1,"value":"AP8K"},
{"key":"L2RiL2VtcHR5","create_revision":3,"mod_revision":3,"version":1},
{"key":"L2RiL2hvc3Q=","create_revision":2,"mod_revision":2,"version":1,"value":"MTAuMC4wLjU="}],"count":4}' >"$WORK/etcd.json"
ETCD_KEYS='app/etcd/-dash	-1;app/etcd/bin\0377	\0000\0377\0012;app/etcd/db/empty	;app/etcd/db/host	10.0.0.5'
keys_of() {
	ctl get -r "/mnt/kv/app/$1" | paste -sd ';'
}
check "the guide's script loads a dump of etcd" load etcd <"$WORK/etcd.json"
check "etcd's binary and empty values are intact" is "$ETCD_KEYS" keys_of etcd
check "the guide's script loads a dump of get -r" eval 'ctl get -r --json /mnt/kv/app/etcd | load again'
check "binary names and values outlast a dump and a load" \
	is "$(printf %s "$ETCD_KEYS" | sed s,/etcd/,/again/,g)" keys_of again
for key in / /dir/ /b//c /b/../c /b/./c '/b\0c' "/$(printf '%0256d' 0)"; do
	check "the guide's script refuses the key $(printf %.10s "$key" | tr -cd '/.a-z0')" refuses_keys "cannot be a path" "$key"
done
check "the guide's script refuses a key that is also a directory" refuses_keys collides /b /b-c /b/c
check "the guide's script refuses two keys of one path" refuses_keys collides /b b

for name in one two; do
	must "key $name outlasts the test" limit setfattr -n user.huffleraft.ttl -v 1h "/mnt/kv/app/web/$name"
done
# shellcheck disable=SC2086 # A list of words.
background watch "$HUFFCTL" watch /mnt/kv/app/web -- $AS_USER \
	sh -c 'sh ~/update && echo "compared $HUFFLERAFT_REVISION"'
must "the watch has started" poll has_compared
must "an instance renews its key" limit "$HUFFCTL" put "$WORK/m2/app/web/one" 10.0.0.1:80 --ttl 1h
must "the watch has seen the renewal" poll has_compared
check "a renewal causes no reload under huffctl watch" not reloads
must "an instance comes" limit "$HUFFCTL" put "$WORK/m2/app/web/three" 10.0.0.3:80 --ttl 1h
check "a new instance causes a reload under huffctl watch" poll is 1 reloads
must "the instance expires" limit setfattr -n user.huffleraft.ttl -v 1ms "$WORK/m2/app/web/three"
check "an expired instance causes a reload under huffctl watch" poll is 2 reloads
must "the watch has finished its run" poll has_compared
must "the watch ends" ends_on watch KILL 137

must "the user's node stops" stop_node
must "the user's node starts with a short timeout" start_on_kv --request-timeout 1s --election-timeout 500ms
user_node=$NODE_PID
must "the other nodes stop" stop_cluster
NODE_PID=$user_node
must "the user's node has lost its quorum" poll limit grep -q '^quorum: no' /mnt/kv/.status
check "the transcript without a quorum prints what use/keys.md shows" follows without_quorum
check "the user's node stops" stop_node

finish
