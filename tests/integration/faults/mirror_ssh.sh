#!/bin/sh
#
# Runs followers through real ssh servers while members fail. Every copy must equal
# one revision, and none may go back. Then tests the time limit of connections.
#
# Usage: mirror_ssh.sh [SEED [OPTION...]]      OPTION: for the nodes

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/background_lib.sh"
. "$(dirname "$0")/../lib/mirror_lib.sh"
. "$(dirname "$0")/../lib/random_lib.sh"
. "$(dirname "$0")/../lib/net_lib.sh"

need_fuse
[ -x /usr/sbin/sshd ] || skip_all "sshd is not installed"
seed_random "${1:-}"
[ $# = 0 ] || shift
need_net 3
umask 022
NODE_OPTIONS="--request-timeout 3s --insecure $*"
POLL_PERIOD=0.1
WEB=$WORK/m1/web

# record DIR: keeps each copy, and lists them in order.
cat >"$BIN/record" <<'END'
#!/bin/sh
revision=$(readlink "$1/current" | cut -d - -f 3)
new=$(mktemp -d "$1.XXXXXX") && cp -a "$1/current/." "$new" &&
	echo "$revision $new" >>"$1.list"
END
# writer WORK I: changes the subtree through node I, without transactions.
cat >"$BIN/writer" <<'END'
#!/bin/sh
n=0
while sleep 0.2; do
	n=$((n + 1))
	cd / && cd "$1/m$2/web" || continue
	echo "$2 $n" >key; echo "$2 $n" >certificate; echo "$n" >../elsewhere
	mkdir -p "d$2" && echo "$n" >"d$2/$((n % 5))"
	chmod "6$((n % 8))0" key; chown "$n" certificate; ln -sfn "$n" "link$2"
	[ $((n % 7)) != 0 ] || rm -r "d$2"
done
END
chmod +x "$BIN/record" "$BIN/writer"

# start_follower I: it begins with node I.
start_follower() {
	follow "f$1" "n$1,n$(($1 % 3 + 1)),n$((($1 + 1) % 3 + 1))" -- record "$WORK/f$1"
}

all_confirm() {
	confirms f1 && confirms f2 && confirms f3
}

# Sets $victim to the node that a random follower uses.
choose_victim() {
	random 3
	victim=$(sed -n 's/.*revision [0-9]* from n//p' "$WORK/f$((random + 1)).out" | tail -n 1)
	: "${victim:=1}"
}

# descendants PID
descendants() {
	for child in $(pgrep -P "$1"); do
		echo "$child"
		descendants "$child"
	done
}

# has_true_copies NAME
has_true_copies() {
	sort -c -s -n -k 1,1 "$WORK/$1.list" && [ "$(wc -l <"$WORK/$1.list")" -ge 8 ] || return 1
	while read -r revision dir; do
		is_same "$(describe "$WORK/m1/.rev/$revision/web")" describe "$dir" >"$WORK/diff" ||
			! cat "$WORK/diff" || return 1
	done <"$WORK/$1.list"
}

install_mirror SILENCE_LIMIT=8 OFFER_PERIOD=1 RETRY_PAUSE=1
must "three nodes start" start_cluster 3
must "three ssh servers start" start_sshd 3
limit mkdir "$WEB"
check "the key gives no shell" exits_with 2 "only serves" limit ssh -n n1
for i in 1 2 3; do
	start_follower "$i"
	background "writer$i" writer "$WORK" "$i"
done
check "three followers get a copy" all_confirm
check "a transfer uses its follower's connection" is 1 grep -c Accepted "$WORK/sshd2.out"

# ---- Faults ----
for end in kill_node_of stop_node_of; do
	choose_victim
	check "$end $victim" "$end" "$victim"
	check "the followers move on" all_confirm
	launch_node "$victim"
	check "the node returns" all_connected 1 2 3
done

choose_victim
unmount "$WORK/m$victim"
check "after a lazy unmount, the sessions let node $victim end" \
	poll has_ended "$(pid_of "$victim")"
launch_node "$victim"
check "it returns" all_connected 1 2 3

choose_victim
check "node $victim hangs" freeze "$(pid_of "$victim")"
check "the followers move on" all_confirm
kill -CONT "$(pid_of "$victim")"
check "it returns" all_connected 1 2 3

choose_victim
check "node $victim is cut off from the others" alone "$victim"
check "the followers move on" all_confirm
heal

for signal in KILL STOP; do
	choose_victim
	sessions=$(descendants "$(cat "$WORK/sshd$victim.job")")
	echo "$sessions" | xargs kill "-$signal" 2>/dev/null
	check "they move on after SIG$signal to the sessions of node $victim" all_confirm
done
echo "$sessions" | xargs kill -CONT 2>/dev/null

for i in 1 2 3; do
	random 10
	pause "$random"
	check "follower $i is killed" ends_on "f$i" KILL 137
	check "its children release the directory" limit flock "$WORK/f$i/.huffleraft-mirror" true
	start_follower "$i"
done
check "all continue" all_confirm

check "the quorum is lost" eval 'kill_node_of 2 && kill_node_of 3'
touch "$WORK/lost"
: >"$WORK/f1.out"
check "the last node refuses" prints f1 "n1: .*(no quorum|timed out|no answer)"
pause 30
check "nothing is confirmed" is "" find "$WORK"/f?/confirmed -newer "$WORK/lost"
launch_node 2
launch_node 3
check "the quorum returns" all_connected 1 2 3
check "the followers continue" all_confirm

for i in 1 2 3; do
	check "writer $i stops" ends_on "writer$i" TERM 143
done
for i in 1 2 3; do
	check "follower $i has the last revision" reaches "f$i" "$WEB"
	check "it stops" unfollow "f$i"
	check "its $(wc -l <"$WORK/f$i.list") copies equal their revisions, in order" \
		has_true_copies "f$i"
	check "it keeps few of them" \
		test "$(find "$WORK/f$i/.huffleraft-mirror" -maxdepth 1 | wc -l)" -le 13
	check "node $i serves one more session" in_shell sh 'echo | ssh "$1" mirror-offers' "n$i"
done
check "nothing stays on the members" poll has_empty_cache

# ---- A follower that is not root; only events wake it ----
install_mirror OFFER_PERIOD=600 SILENCE_LIMIT=8 READER_GRACE=-1
chmod 755 "$WORK"
install -d -o 65534 "$WORK/user"
chown 65534 "$WORK/ssh/key"
in_shell sh 'mkdir "$1" && echo one >"$1/file" && chmod 0 "$1/file" "$1"' "$WEB/closed"
background user setpriv --reuid 65534 --regid 65534 --clear-groups \
	huffleraft-mirror follow root@n1 "$WORK/user"
check "another user gets unreadable files" poll holds "$WORK/user/current/closed/file" one
old=$(realpath "$WORK/user/current")
in_shell sh 'echo two >"$1"' "$WEB/closed/file"
check "another user's mirror gets changes of unreadable files" poll holds "$WORK/user/current/closed/file" two
check "another user's mirror removes the old copy" poll test ! -e "$old"
check "it stops" unfollow user

# ---- The time limit ----
install_mirror CONNECTION_LIMIT=6 OFFER_PERIOD=1
background shared ssh -MN -S "$WORK/socket" n1
check "a client connects without a session" poll test -S "$WORK/socket"
follow revoked n1
follow valid n2
check "two followers connect" eval 'confirms revoked && confirms valid'
: >"$WORK/ssh/authorized1"
check "removing a key ends its deliveries" prints revoked "Permission denied"
check "the old connection gets no new session" fails_with "too old" \
	limit ssh -n -S "$WORK/socket" n1 mirror-offers
pause 20
check "the other follower reconnects" confirms valid
check "they stop" eval 'unfollow revoked && unfollow valid'
check "no process stays on the members" poll not pgrep -f "$WEB|$WORK/m[23]/web"
check "the nodes stop" stop_cluster
check_net_gone

finish
