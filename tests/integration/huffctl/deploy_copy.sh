#!/bin/sh
#
# Tests huffctl deploy copy. All nodes share one /etc, so a scenario deploys from node 1, deletes
# the local files, and then plays the machine of node 2.
#
# Usage: deploy_copy.sh [SCENARIO...]     (default: all)

# shellcheck disable=SC2317 # The scenarios are called by name.
. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/setup_lib.sh"
. "$(dirname "$0")/../lib/deploy_lib.sh"

M1=$(mount_of 1) M2=$(mount_of 2)
REPORTS=$M1/.huffctl-deploy
LOCAL=$WORK/local
TOKEN=s3cr3t

# name_node I NAME
name_node() {
	sed -i '/^name = /d' "$WORK/n$1/node.conf" && echo "name = $2" >>"$WORK/n$1/node.conf" &&
		ctl reload --mount "$(mount_of "$1")" && poll eval "ctl member list --mount $M1 | grep -w $2"
}

# add_from_one NAME [OPTION...]
add_from_one() {
	name=$1
	shift
	limit mkdir -p "$M1/$name" && in_shell sh 'echo 1 >"$1"' "$M1/$name/config" &&
		deploy add --yes "$M1/$name" "$LOCAL/$name" "$@"
}

new_machine() {
	rm -rf /etc/huffleraft-deploy "$LOCAL" && mkdir "$LOCAL"
}

copy() {
	deploy copy --mount "$M2" "$@" </dev/null
}

stored() {
	cat /etc/huffleraft-deploy/*"$1".conf
}

# registration NAME: prints the path of the only registration of that source.
registration() {
	limit grep -l "\"source\": \"$1\"" "$REPORTS"/*[0-9a-f]
}

# Keeps a copy of the registration of app, whose path is then $FILE.
keep_registration() {
	FILE=$(registration app) && limit cp "$FILE" "$WORK/kept"
}

# forge SED-SCRIPT: writes the kept registration anew as root, which leaves it intact.
forge() {
	limit rm "$FILE" && in_shell sh 'umask 077; sed "$1" "$2" >"$3"' "$1" "$WORK/kept" "$FILE"
}

arguments() {
	must "a deployment has all options" add_from_one app --check "test -s config # it's \$x" \
		--reload "echo >>$WORK/reloads" --timeout 7s --one-at-a-time
	before=$(stored app | sed "s,$M1,$M2,")
	must "the machine is new" new_machine
	check "copy shows the commands, and runs none without an answer" exits_with 2 "--check test -s config # it's \$x" copy one
	check "an unconfirmed copy creates nothing" is "" ls -A "$LOCAL"
	check "copy sets the deployment up" copy --yes one
	check "the copy has all arguments, and this machine's mount point" is "$before" stored app
	check "the copy has the files" holds "$LOCAL/app/config" 1
	must "a file is edited locally" in_shell sh 'echo mine >"$1"' "$LOCAL/app/config"
	before=$(cat "$M2/.revision" "$WORK/reloads" "$LOCAL/app/config" | cksum)
	check "a second copy succeeds without a question" exits_with 0 "already deployed" copy one
	check "a copy of the machine itself succeeds" exits_with 0 "already deployed" copy two
	check "a repeated copy writes nothing, reloads nothing and keeps the edit" \
		is "$before" sh -c 'cat "$@" | cksum' sh "$M2/.revision" "$WORK/reloads" "$LOCAL/app/config"
	must "this machine changes an option" deploy add --yes "$M2/app" "$LOCAL/app" --check true
	before=$(stored app)
	check "other arguments are reported" exits_with 1 "other arguments" copy --yes one
	check "a deployment with other arguments stays" is "$before" stored app
}

choices() {
	must "a check needs a later deployment" eval 'add_from_one keys && add_from_one early --check "test -e $LOCAL/keys/config"'
	: >"$LOCAL/keys/local"
	must "a check needs a local file" add_from_one broken --check "test -e $LOCAL/keys/local"
	for name in d1 d2 d3 d4; do
		must "$name is deployed" add_from_one "$name"
	done
	must "the machine is new" new_machine
	check "an unknown member is an error" exits_with 1 "no present or former member three" copy --yes three
	check "an unknown directory is an error" exits_with 2 "no deployment in /none" copy --yes one "$LOCAL/d1" /none
	check "directories select deployments" copy --yes "$(address_of 1)" "$LOCAL/d1/" "$LOCAL/d2" "$LOCAL/d3" "$LOCAL/d4"
	check "only the selected ones are copied" is "d1 d2 d3 d4" sh -c 'ls "$0" | xargs' "$LOCAL"
	check "a failed deployment gives the status 1" exits_with 1 "$LOCAL/broken has failed" copy --yes one
	check "the others go on, in any order" is "d1 d2 d3 d4 early keys" sh -c 'ls "$0" | xargs' "$LOCAL"
	: >"$LOCAL/keys/local"
	check "a second run adds the rest" copy --yes one
}

# refuses_after WHAT SCRIPT: the script gets the registration's path.
refuses_after() {
	must "the registration is written anew" forge ""
	must "$1" in_shell sh "$2" "$FILE"
	check "copy refuses a registration after $1" exits_with 1 "another user may have changed" copy --yes one
	check "nothing is deployed after $1" is "" ls -A "$LOCAL"
}

trust() {
	must "a deployment is registered" eval 'add_from_one app --check true && new_machine && keep_registration'
	check "copy accepts a registration that root has written" eval 'forge "" && exits_with 2 "--check true" copy one'
	refuses_after "a change of its mode" 'chmod 666 "$1"'
	refuses_after "a change of its owner and back" 'chown 65534 "$1" && chown 0 "$1"'
	refuses_after "another user's write through an old descriptor" \
		'exec 3>>"$1"; echo | setpriv --reuid 65534 cat >&3'
	refuses_after "a hard link" 'ln "$1" "${1%/*}/../link"'
	must "the deployment is registered anew" eval 'add_from_one app --check true && new_machine'
	must "the directory is open" limit chmod 770 "$REPORTS"
	check "copy refuses a directory that is not private" exits_with 1 "not private to root" copy --yes one
	must "the directory is private again" limit chmod 700 "$REPORTS"
	check "a registration that was written anew is copied" copy --yes one
}

# refuses_forged WHAT SED-SCRIPT ERROR
refuses_forged() {
	must "the registration gets $1" forge "$2"
	check "copy refuses $1" exits_with 1 "$3" copy --yes one
	check "nothing is deployed with $1" is "" ls -A "$LOCAL"
}

checks() {
	must "a deployment is registered" eval 'add_from_one app --check true && new_machine && keep_registration'
	refuses_forged "a command of two lines" 's/"true"/"true\\ntrue"/' "one line of printable text"
	refuses_forged "an option for a unit" 's/"service": ""/"service": "--user"/' "the name of one unit"
	refuses_forged "a negative timeout" 's/60000/-1/' "--timeout"
	refuses_forged "the directory /etc" "s,$LOCAL/app,/etc," "identity"
	refuses_forged "a relative directory" "s,$LOCAL/app,app," "invalid path"
	refuses_forged "a source in another mount" 's,"source": "app","source": "../../n1/node.mount/app",' "invalid path"
	refuses_forged "the format of 0.18.0" 's/, "check.*/}/' "lacks the arguments"
}

secrets() {
	must "a command has a token" add_from_one app --check "ps -eo args >$WORK/ps # $TOKEN"
	must "the machine is new" new_machine
	check "an account cannot read a registration" fails_with denied as_nobody cat "$(registration app)"
	check "an account cannot copy" exits_with 77 "only root" as_nobody "$HUFFCTL" deploy copy --mount "$M2" one
	: >"$WORK/shown"
	check "copy shows the token to root" eval 'copy one >"$WORK/shown"; grep "$TOKEN" "$WORK/shown"'
	check "copy closes the file that it has shown it in" is 640 stat -c %a "$WORK/shown"
	check "with --yes, no message has the token" lacks "$TOKEN" eval 'copy --yes one 2>&1'
	check "ps has seen the copy" grep "deploy copy" "$WORK/ps"
	check "ps has not seen the token" hides "$TOKEN" "$WORK/shown" "$WORK/ps"
	must "the machine is new again" eval 'deploy remove --mount "$M2" "$LOCAL/app" && new_machine && keep_registration'
	must "the command gets invisible characters" forge 's/"check": "/&: \\u200b#\\u001b[2K   /'
	check "copy shows them in octal" exits_with 2 ': \342\200\213#\033[2K\040\040 ps' copy one
}

former() {
	must "a third member has two deployments" eval 'join_node 3 && name_node 3 three &&
		add_from_one app && new_machine && limit rm -r "$REPORTS" &&
		deploy add --yes "$(mount_of 3)/app" "$LOCAL/app" --check "test -s config" &&
		deploy add --yes "$(mount_of 3)/app" "$LOCAL/gone"'
	must "it leaves" leaves 3
	must "it joins under another name" eval 'new_machine && set_up join 3 <"$WORK/line" >"$WORK/joined" 2>&1'
	must "it takes its name back" name_node 3 three
	check "join names deploy copy" grep "run huffctl deploy copy" "$WORK/joined"
	check "join names the former member" grep "$LOCAL/app, of three" "$WORK/joined"
	check "a former member is copied" deploy copy --yes --mount "$(mount_of 3)" three
	check "the copy has the former member's check" exits_with 0 "test -s config" stored app
	must "one deployment is removed" deploy remove --mount "$(mount_of 3)" "$LOCAL/gone"
	must "the other gets a new check" deploy add --yes "$(mount_of 3)/app" "$LOCAL/app" --check "test -f config"
	must "the member leaves again" leaves 3
	must "the machine is new" new_machine
	check "a name that two former members had is copied" copy --yes three
	check "the newer registration wins" exits_with 0 "test -f config" stored app
	check "a removed deployment does not return" is app ls "$LOCAL"
}

itself() {
	must "a deployment follows an earlier mount point" eval 'add_from_one app && new_machine && copy --yes one &&
		sed -i "s,$M2,/mnt/earlier," /etc/huffleraft-deploy/*.conf'
	check "a copy of the machine itself follows the new mount point" copy --yes two
	check "the source is below the new mount point" exits_with 0 "$M2/app" stored app
	must "the cluster forgets the deployment" limit rm -r "$REPORTS"
	must "the source is emptied by accident" limit rm "$M1/app/config"
	check "copy applies no accident" exits_with 1 "has no files" copy --yes two
	check "the deployed file stays" holds "$LOCAL/app/config" 1
	must "the source is back" in_shell sh 'echo 2 >"$1"' "$M1/app/config"
	check "the machine's own arguments serve without a registration" copy --yes two
	check "that copy has the new file" holds "$LOCAL/app/config" 2
}

failed_reload() {
	must "a reload refuses a file" eval 'add_from_one app --reload "! grep fatal config || test -e $WORK/mended" &&
		new_machine && copy --yes one && limit rm "$REPORTS"/* && echo fatal >"$M1/app/config"'
	check "a copy whose reload fails gives the status 1" exits_with 1 "taken back" copy --yes two
	check "a repeated copy does not call that deployed" exits_with 1 "taken back" copy --yes two
	: >"$WORK/mended"
	check "a copy succeeds once the cause is gone" copy --yes two
	check "the edit is then deployed" holds "$LOCAL/app/config" fatal
}

# copy_during_edit TEXT STATUS OUTPUT: repeats the copy while the reload for that text runs.
copy_during_edit() {
	must "the source is edited" in_shell sh 'echo "$2" >"$1"' "$M1/app/config" "$1"
	background once "$HUFFCTL" deploy run --once "$M2/app" "$LOCAL/app" --reload "touch $WORK/$1; sleep 2; ! grep fatal config"
	must "its reload has begun" poll test -e "$WORK/$1"
	check "a copy during the reload of a $1 edit says: $3" exits_with "$2" "$3" copy one
}

running_reload() {
	must "a deployment is copied" eval 'add_from_one app --reload "! grep fatal config" && new_machine && copy --yes one'
	copy_during_edit good 0 "already deployed"
	must "the edit is deployed" exits once 0
	copy_during_edit fatal 2 "This will run"
	must "the edit is taken back" exits once 1
}

must "two nodes start" eval 'init_node 1 && name_node 1 one && join_node 2 && name_node 2 two'
[ $# != 0 ] || set -- arguments choices trust checks secrets itself failed_reload running_reload former
for name; do
	"$name"
	must "the scenario leaves nothing" eval 'new_machine && limit rm -rf "$REPORTS"'
done

finish
