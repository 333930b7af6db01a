#!/bin/sh
#
# Runs the transcripts of docs/use/keys.md as root and as an ordinary user on one of three
# nodes, and its last section after the other two have stopped. Also gives its scripts
# awkward keys and values.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cover_lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/background_lib.sh"

need_fuse
[ "$(id -u)" = 0 ] || skip_all "a private /mnt needs root"
[ "$PPID" = 1 ] || skip_all "it changes /mnt, so it needs isolated.sh"
SOURCE=$(cd "$(dirname "$0")/../../.." && pwd)
AS_USER="setpriv --reuid 65534 --regid 65534 --clear-groups
	env HOME=$WORK/user TMPDIR=$WORK/user PATH=$WORK:/usr/bin:/bin"
AS_ROOT="env HOME=$WORK/root PATH=$WORK:/usr/bin:/bin"

# The source tree and the build directory may be closed to other users.
chmod 755 "$WORK"
cp "$HUFFCTL" "$SOURCE/tests/integration/lib/transcript.py" "$SOURCE/examples/load-keys.py" "$WORK"
install -d -o 65534 "$WORK/user"
mkdir "$WORK/root"
sed '/^## Without a quorum/,$d' "$SOURCE/docs/use/keys.md" >"$WORK/with_quorum"
sed -n '/^## Without a quorum/,$p' "$SOURCE/docs/use/keys.md" >"$WORK/without_quorum"

# follows FILE [PREFIX]: runs a transcript, by default as the user.
follows() {
	# shellcheck disable=SC2086 # A list of words.
	(cd "$WORK" && limit ${2:-$AS_USER} transcript.py "$1")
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

must "the test has its own /mnt" eval 'cover_directory /mnt && mkdir /mnt/kv'
must "two nodes start" start_cluster 2 --quota-bytes 2M
must "the user gets a directory" limit install -d -o 65534 -g 65534 "$WORK/m1/app"
# shellcheck disable=SC2086 # A list of words.
must "the user's node starts" start_on_kv $NODE_OPTIONS
must "the user's node votes" poll is_connected 1 3
check "root's transcripts of use/keys.md print what it shows" follows with_quorum "$AS_ROOT"
must "root's keys are removed" limit find /mnt/kv/app -mindepth 1 -delete
check "the transcripts of use/keys.md print what it shows" follows with_quorum
for name in one two; do
	must "key $name outlasts the test" limit setfattr -n user.huffleraft.ttl -v 1h "/mnt/kv/app/web/$name"
done

# awkward SCRIPT: runs it as the user in an empty directory, with $text in $value and in $key.
awkward() {
	# shellcheck disable=SC2086 # A list of words.
	limit $AS_USER key="${text}x" value="$text" sh -ec \
		'rm -rf /mnt/kv/app/odd; mkdir /mnt/kv/app/odd; cd /mnt/kv/app/odd; eval "$0"' "$1"
}

# command_of PATTERN: prints the commands of the guide that match.
command_of() {
	sed -n 's/^\$ //p' "$WORK/with_quorum" | grep -- "$1"
}

while IFS='|' read -r kind text; do
	text=$(printf %b "$text")
	check "the guide's put and get keep $kind" is "$text" awkward "$(command_of '"$key"')"
	check "the guide's counter counts in a key with $kind" is 42 \
		awkward 'huffctl put -- "$key" 41; sh ~/next "$key"'
	check "the guide's counter refuses $kind as a value" exits_with 1 "must be digits" \
		awkward 'huffctl put -- "$key" "$value"; sh ~/next "$key"'
	check "the guide's swap keeps $kind" is "$text
port 5433" awkward 'printf "%s\nport 1\n" "$value" | huffctl put -- "$key"; sh ~/switch "$key"; cat <"$key"'
	check "the guide's queue delivers $kind" is "$text" awkward 'mkdir -p jobs/worker1
		huffctl put -- "jobs/new/1$(printf %s "$key" | tr / _)" "$value"
		'"$(command_of '^for job')"
	check "the guide's list of instances keeps $kind" is "$text" awkward 'mkdir web; huffctl put -- "web/1$key" "$value"
		sed s,app/web,app/odd/web, ~/update | HOME=$PWD sh >/dev/null; cat backends'
done <<'END'
a crontab's times|*/5 * * * *
two lines|one\ntwo
a leading hyphen|-n
a backslash|a\\nb\\c
nothing|
END

cat >"$WORK/in_python" <<'GUIDE'
```console
$ python3 <<'END'
import json, pathlib, subprocess
jobs = pathlib.Path("/mnt/kv/app/jobs")
for job in jobs.glob("new/[!.]*"):
    taken = job.rename(jobs / "worker1" / job.name)
    print(taken.read_text())
    taken.unlink()
listing = subprocess.check_output(["huffctl", "get", "-r", "--json", "/mnt/kv/app/web"])
print([key["value"].strip() for key in json.loads(listing)["files"]])
END
resize b.png
['10.0.0.1:80', '10.0.0.2:80']
```
GUIDE
check "a Python program takes the next job and lists the instances" follows in_python

# load NAME: runs the guide's script on standard input, for a directory of the user.
load() {
	# shellcheck disable=SC2086 # A list of words.
	limit $AS_USER load-keys.py "/mnt/kv/app/$1"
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
	etcd_dump /a "$@" | exits_with 1 "$reason" load refused && is_absent /mnt/kv/app/refused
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

# loads STATUS TEXT NAME ITEMS: expects that result for a dump with these "kvs".
loads() {
	printf '{"header":{},"kvs":[%s]}' "$4" | exits_with "$1" "$2" load "$3"
}

# The keys are a and b.
check "the guide's script names a leased key" loads 0 "'b': skipped" leased '{"key":"YQ=="},{"key":"Yg==","lease":7}'
check "the guide's script stores only keys without a lease" is a limit ls /mnt/kv/app/leased
large='{"key":"YQ==","value":"'$(head -c 1400000 /dev/urandom | tee "$WORK/large" | base64 -w 0)'"}'
check "the guide's script loads a value of 1.4 MB" loads 0 "keys stored: 1" large "$large"
check "the guide's script stops at the quota" loads 1 "stopped after 0 of 1 keys" second "$large"
check "the guide's script names the key at which it stops" loads 1 "'a': may be incomplete" second "$large"
must "the quota is free" limit rm -r /mnt/kv/app/large
check "the guide's script can be run again" loads 0 "keys stored: 1" second "$large"
check "a dump without values empties no file" loads 1 "without --keys-only" second '{"key":"YQ=="}'
for time in first second; do
	check "empty keys are loaded a $time time" loads 0 "keys stored: 1" second '{"key":"eg=="}'
done
check "a loaded value of 1.4 MB is intact" limit cmp "$WORK/large" /mnt/kv/app/second/a
for item in '{' 1 '{}' '{"key":1}' '{"key":"YQ==","value":"?"}'; do
	check "the guide's script refuses the malformed item $item" loads 1 "is not a dump" refused "$item"
done
echo '{"header":{},"kvs":[{"key":"YQ=="}],"more":true,"count":2}' >"$WORK/part.json"
check "the guide's script refuses a partial dump" exits_with 1 "without --limit" load refused <"$WORK/part.json"
echo '{"header":{},"kvs":[{"key":"YQ==","value":"MQ=="}],"count":2}' >"$WORK/edited.json"
check "the guide's script loads a dump from which a key was removed" is "keys stored: 1" \
	eval 'load edited <"$WORK/edited.json" 2>&1'
check "the guide's script warns of a dump without values" loads 0 "made with --keys-only?" bare '{"key":"YQ=="}'
check "the guide's script answers Consul's export with the formats that it takes" \
	is "load-keys.py: standard input is not a dump of etcdctl get -w json or huffctl get -r --json" \
	eval 'echo "[{\"key\": \"a\", \"flags\": 0, \"value\": \"MQ==\"}]" | not load refused 2>&1'
check "the guide's script refuses a directory outside the mount" loads 1 "not in a working" "../../..$WORK/user" ""
must "a link exists" limit ln -s db /mnt/kv/app/link
for key in /.txn /other /app/db /app/counter/x /app/link /app/link/host; do
	check "the guide's script refuses $key in the mount's root" \
		eval 'etcd_dump /app/a "$key" | exits_with 1 "nothing was stored" load .. && is_absent /mnt/kv/app/a'
done
check "etcd's keys keep their paths, with or without a leading slash" \
	eval 'etcd_dump /app/a app/b | load .. && limit cat /mnt/kv/app/a /mnt/kv/app/b'

# shellcheck disable=SC2086 # A list of words.
background watch $AS_USER huffctl watch /mnt/kv/app/web -- \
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

# block LANGUAGE: prints that block of the section "React to changes".
block() {
	sed -n '/^## React to changes/,/^## Coming/p' "$WORK/with_quorum" | sed -n "/^\`\`\`$1\$/,/^\`\`\`\$/p" | sed '1d; $d'
}

# all_see WHEN ADDRESS: moves an instance, which each of the guide's watchers must see.
all_see() {
	must "an instance moves" ctl put "$WORK/m2/app/web/one" "$2"
	check "the guide's watch sees a change $1" poll grep -q "$2" "$WORK/user/backends.loaded"
	for language in $languages; do
		check "the guide's $language program sees a change $1" prints "$language" "^\[ ?'$2', '10.0.0.2:80' ?\]$"
	done
}

block python >"$WORK/follow.py"
block js >"$WORK/follow.mjs"
# shellcheck disable=SC2086 # A list of words.
{
	background shell $AS_USER sh -c "exec $(block sh)"
	background Python $AS_USER python3 "$WORK/follow.py"
	languages=Python
	if node=$(command -v node) && $AS_USER "$node" --version >/dev/null 2>&1; then
		background Node $AS_USER "$node" "$WORK/follow.mjs"
		languages="Python Node"
	else
		skip "the guide's Node program sees changes" "the user has no node"
	fi
}
all_see "on another node" 10.0.0.4:80
background resident sh -c 'cd /mnt/kv/app && echo inside && exec sleep 600'
must "a program keeps the old mount alive" prints resident inside
must "the user's node stops" stop_node
must "the user's node starts with a short timeout" start_on_kv --request-timeout 1s --election-timeout 500ms
all_see "after a restart of the node" 10.0.0.5:80
must "the instance moves back" ctl put "$WORK/m2/app/web/one" 10.0.0.1:80
must "the list is restored" poll grep -q 10.0.0.1 "$WORK/user/backends.loaded"
for name in shell $languages; do
	must "the guide's $name watcher ends" ends_on "$name" TERM 143
done
must "the watchers' children end" poll not pgrep -u 65534 -r R,S,D
user_node=$NODE_PID
must "the other nodes stop" stop_cluster
NODE_PID=$user_node
must "the user's node has lost its quorum" poll limit grep -q '^quorum: no' /mnt/kv/.status
check "the transcript without a quorum prints what use/keys.md shows" follows without_quorum
check "root's transcript without a quorum prints what use/keys.md shows" follows without_quorum "$AS_ROOT"
check "the user's node stops" stop_node

finish
