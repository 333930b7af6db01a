#!/bin/sh
#
# Tests huffctl init, join and invite with --config, where they start the daemon
# themselves. tests/system/package/ tests them with systemd.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/setup_lib.sh"

need_fuse

role_is() {
	limit grep "\"role\": \"$2\"" "$(mount_of "$1")/.status.json"
}

members_are() {
	is "$1" limit grep -c '"id"' "$(mount_of 1)/.members"
}

prints_one_command() {
	cat "$WORK/line"
	[ "$(wc -l <"$WORK/line")" = 1 ] &&
		grep -qxE 'echo [A-Za-z0-9._-]+ \| huffctl join' "$WORK/line"
}

# keeps_files I COMMAND...: the command must not change node I's settings.
keeps_files() {
	kept=$WORK/n$1
	shift
	before=$(cat "$kept/node.conf" "$kept/node.token") && "$@" &&
		is "$before" cat "$kept/node.conf" "$kept/node.token"
}

# check_appended SETTING: checks node 1's configuration after it has lost its last line end,
# and a setting was appended.
check_appended() {
	printf '%s%s\n' "$(cat "$WORK/n1/node.conf")" "$1" >"$WORK/appended.conf" &&
		limit "$HUFFLERAFT" --check-config --config "$WORK/appended.conf"
}

# ---- init

must "init creates a cluster" init_node 1
check "it says the address" grep -F "$(address_of 1)" "$WORK/notes"
check "init says that the invitation is a secret" grep secret "$WORK/notes"
check "stdout has only the command that joins" prints_one_command
check "the mount serves at once" in_shell sh 'echo one >"$1/key"' "$(mount_of 1)"
check "the token is private" is 600 stat -c %a "$WORK/n1/node.token"
check "a setting that runs into the configuration's last line is an error" \
	exits_with 2 appended.conf: check_appended "avoid-leadership = true"
check "nothing would bootstrap again" not grep -a bootstrap \
	"$WORK/n1/node.conf" "/proc/$(daemon_of 1)/cmdline"
check "the node can be reloaded" limit "$HUFFCTL" reload --mount "$(mount_of 1)"
check "invite prints the same line" is "$(cat "$WORK/line")" invite_at 1
check "a second init changes nothing" keeps_files 1 \
	exits_with 2 "node.conf exists" set_up init 1
check "init refuses a node's data" leaves_nothing 2 2 "is not empty" \
	set_up init 2 --data-dir "$WORK/n1/node.data"
check "init refuses a node's mount point" leaves_nothing 2 6 "a node is mounted" \
	set_up init 2 --mount "$(mount_of 1)"
check "init refuses a path that the configuration cannot hold" leaves_nothing 2 2 "'#'" \
	set_up init 2 --mount "$WORK/n2/a #b"
check "init refuses a wildcard address" leaves_nothing 2 2 "other machines can dial" \
	set_up init 2 --listen 0.0.0.0
check "what the daemon refuses is undone" leaves_nothing 2 2 "inside the mount" \
	set_up init 2 --mount "$WORK/n2/m" --data-dir "$WORK/n2/m/deep/data"

# ---- A join that fails

check "join needs an invitation" leaves_nothing 2 2 "no invitation" \
	set_up join 2 </dev/null
head -c 60 "$WORK/line" >"$WORK/cut"
check "a whole one" leaves_nothing 2 2 "incomplete" set_up join 2 <"$WORK/cut"
check "join refuses an invitation as an argument" leaves_nothing 2 2 "standard input" \
	set_up join 2 "$(cut -d ' ' -f 2 "$WORK/line")"
check "an address in use is named" leaves_nothing 2 6 "already in use" \
	join_node 2 --listen "$(address_of 1)"

cp "$WORK/line" "$WORK/old"
(umask 077 && head -c 32 /dev/urandom >"$WORK/n1/node.token.next")
accepts_next() {
	limit grep '"accepted_token": "[0-9a-f]' "$(mount_of 1)/.ctl/fingerprints"
}
check "the configuration accepts a second token" poll accepts_next
mv "$WORK/n1/node.token.next" "$WORK/n1/node.token"
invite_again() {
	invite_at 1 >"$WORK/line"
}
check "invite gives the rotated token, even a binary one" poll invite_again
check "a wrong token is named" leaves_nothing 2 1 "token differs" \
	set_up join 2 <"$WORK/old"
check "the cluster has not changed" members_are 1

# ---- A join that succeeds

must "the failed join can be repeated" join_node 2
check "the node has caught up" holds "$(mount_of 2)/key" one
check "the joined node votes" role_is 2 voter
sed -i 's/^data-dir = /data-dir=/; s/^mountpoint.*/& # a comment/
	$a read-mode = QUORUM' "$WORK/n2/node.conf"
check "repeating it changes nothing" keeps_files 2 join_node 2
check "other options are refused then" keeps_files 2 \
	exits_with 2 "other settings" join_node 2 --learner
check "a repeated join refuses another token" keeps_files 2 \
	exits_with 2 "another token" set_up join 2 <"$WORK/old"

mkdir "$WORK/n4"
sed "s,/n2/node\.\([dml]\),/n4/node.\1,; s/^listen.*/listen = $(address_of 4)/
	s/^join.*/bootstrap = true/" "$WORK/n2/node.conf" >"$WORK/n4/node.conf"
check "join refuses a configuration that would found a cluster" \
	exits_with 2 "not written by huffctl" join_node 4

invite_at 2 2>/dev/null | sed 's/$/\r/' >"$WORK/line"
must "a learner joins with the line of another member" join_node 3 --learner \
	--mount "$WORK/a learner/" --data-dir "$WORK/disk/data"
track_mount "$WORK/a learner"
check "it has caught up" holds "$WORK/a learner/key" one
check "as a learner" grep -x learner "$(mount_of 1)/.join/$(address_of 3)/role"
check "only the given directories were used" is "node.conf node.log node.token" \
	sh -c 'ls "$1" | xargs' - "$WORK/n3"
check "it stops" stop_daemon "$WORK/disk/data"
must "join starts it again, from its configuration" join_node 3
check "the restarted node is the same member" members_are 3
check "it stops again" stop_daemon "$WORK/disk/data"

# ---- Lost data

# shows_no_tree I: after the time in which a node decides that it is new.
shows_no_tree() {
	limit "$HUFFLERAFT" --config "$WORK/n$1/node.conf" \
		--request-timeout 2500ms &&
		fails_with 'timed out|Read-only' limit ls "$(mount_of "$1")" &&
		grep -x 'cluster: none' "$(mount_of "$1")/.status"
}
check "node 2 stops" stop_daemon "$WORK/n2/node.data"
check "node 1 stops" stop_daemon "$WORK/n1/node.data"
rm -r "$WORK/n1/node.data"
check "without its data, the first node shows no empty tree" shows_no_tree 1
check "a node without its data invites nobody" exits_with 1 "not a member" invite_at 1
check "it stops too" stop_daemon "$WORK/n1/node.data"

finish
