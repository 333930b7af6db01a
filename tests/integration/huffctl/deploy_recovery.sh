#!/bin/sh
#
# Checks deployments on a reinstalled machine, and after a restore.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/setup_lib.sh"
. "$(dirname "$0")/../lib/deploy_lib.sh"

M1=$(mount_of 1)
select_scenario rules
SRC=$M1/rules SAVED=$WORK/local/.rules.deploy/saved

# loses I: stops node I and deletes it, and waits until node 1 notices.
loses() {
	stop_daemon "$WORK/n$1/node.data" && rm -r "$WORK/n$1" && poll sees 1 2 3
}

reinstall() {
	rm -r /etc/huffleraft-deploy "$WORK/local/third" "$WORK/local/.third.deploy"
}

add_on_third() {
	deploy add --yes "$(mount_of "$1")/rules" "$WORK/local/third"
}

must "three nodes start" eval 'init_node 1 && join_node 2 && join_node 3'
must "the source is created" in_shell sh 'mkdir "$1" && echo 1 >"$1/team"' "$SRC"

# ---- A reinstalled machine

must "machine 2 has its own deployment" deploy add --yes "$(mount_of 2)/rules" "$WORK/local/second"
must "machine 3 deploys" add_on_third 3
must "machine 3 loses only its node" loses 3
check "join does not name a deployment that the machine still has" lacks "local/" join_node 3 --replace
must "machine 3 deploys again" add_on_third 3
must "machine 3 is reinstalled" eval 'loses 3 && reinstall'
check "join --replace names the lost deployment" \
	exits_with 0 "$(mount_of 3)/rules $WORK/local/third" join_node 3 --replace
check "join names it once, and none of a running member" is 1 grep -c local/ "$WORK/captured"
must "machine 2 ends its deployment" deploy remove "$WORK/local/second" --mount "$(mount_of 2)"
check "a machine that goes without the deployment gets no lasting warning" \
	exits_with 0 "No member has" deploy status --mount "$(mount_of 3)"
must "machine 3 deploys another directory" deploy add --yes "$(mount_of 3)/rules" "$WORK/local/moved"
must "machine 3 is reinstalled again" eval 'loses 3 && rm -r /etc/huffleraft-deploy'
check "join --replace at a new address names the lost deployment" \
	exits_with 0 "$WORK/local/moved" join_node 4 --replace

# ---- A restore

must "a backup is saved" ctl snapshot save "$WORK/backup" --mount "$M1"
shared 'mkdir new && echo 2 | tee team contractor new/rule'
locally 'mkdir new && echo mine | tee own new/own'
must "the newer files are deployed" add
for i in 4 2 1; do
	must "node $i is deleted" eval "stop_daemon '$WORK/n$i/node.data' && rm -r '$WORK/n$i'"
done
must "the backup is restored" init_node 1 --yes --restore "$WORK/backup"
before=$(listing "$DIR")
check "a restore alone stops the deployment" exits_with 1 "another cluster" once
check "add announces the removal of a file that is newer than the backup" \
	exits_with 2 "remove $DIR/contractor" deploy add "$SRC" "$DIR" </dev/null
check "a declined add leaves the deployment stopped" exits_with 1 "another cluster" once
check "add is taken back if the service needs the newer file" exits_with 1 "taken back" add --reload 'cat contractor'
check "the rollback returns the newer files" is "$before" listing "$DIR"
check "the returned files do not pass for local edits" lacks locally cat "$WORK/captured"
shared 'echo 3 >team'
check "the next edit needs no further add, and its check misses the newer file" once --check 'test ! -e contractor'
check "the files that are newer than the backup are gone, and local ones stay" \
	is "./new/own ./own ./team" sh -c 'cd "$0" && find . -type f | sort | xargs' "$DIR"
check "the files that no backup has are saved" is "2 2 2" \
	paste -d ' ' "$SAVED/0001/team" "$SAVED/0001/contractor" "$SAVED/0001/new/rule"

shared 'echo 4 >contractor'
must "another newer file is deployed" once
must "the backup is restored again" eval 'leave 1 --force && init_node 1 --yes --restore "$WORK/backup"'
check "add names the saved copy of a newer file" exits_with 0 "saved copy: $SAVED/0002/contractor" add
check "add removes the newer file" is_absent "$DIR/contractor"
shared 'echo 5 >team'
must "an edit follows" once
check "a file of the restored cluster is replaced without a copy" is_absent "$SAVED/0003"
must "the node stops" stop_daemon "$WORK/n1/node.data"

finish
