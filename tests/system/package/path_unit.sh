#!/bin/sh
#
# Tests that a systemd path unit fires for another machine's changes, and so that
# the sandbox of the installed unit allows the system calls of -o inotify.

. "$(dirname "$0")/../../integration/lib/lib.sh"
. "$(dirname "$0")/machine_lib.sh"

FILE=/mnt/kv/app/config

# start I LINE: boots machine I, and starts its node with that further setting.
start() {
	create_machine "$1" &&
		printf '%s\n' "listen = 10.0.0.$1:8740" "insecure = true" "$2" |
		write_file "$1" /etc/huffleraft/huffleraft.conf &&
		on "$1" systemctl start huffleraft
}

# Installs and enables the documented units. As a stand-in for a reload, the
# service copies the file.
add_units() {
	documented inotify 2 | write_file 2 /etc/systemd/system/reload-app.path &&
		documented inotify 3 |
		sed "s#^ExecStart=.*#ExecStart=sh -c '(cat $FILE || echo gone) >/opt/seen'#" |
			write_file 2 /etc/systemd/system/reload-app.service &&
		on 2 systemctl enable --now reload-app.path
}

# fires SCRIPT VALUE: runs the script on machine 1, once the unit is waiting.
fires() {
	poll is waiting on 2 systemctl show --value -p SubState reload-app.path &&
		on 1 sh -ec "$1" && poll holds "$WORK/root2/opt/seen" "$2"
}

must "machine 1 starts a cluster" start 1 "bootstrap = true"
must "machine 2 joins" start 2 "join = 10.0.0.1:8740"
check "another user has a private file in a sticky directory" on 1 sh -ec \
	"mkdir -m 1777 ${FILE%/*}; echo 0 >$FILE; chmod 400 $FILE
	chown -R 1000:1000 ${FILE%/*}"
check "machine 2 sees it" poll is 0 on 2 cat "$FILE"
check "a path unit watches it there" add_units
check "it fires for a write" fires "echo 1 >$FILE" 1
check "for a replacement" fires "sed -i s/1/2/ $FILE" 2
check "for a write to the new file" fires "echo 3 >$FILE" 3
check "for a removal" fires "rm $FILE" gone
check "for a creation" fires "echo 4 >$FILE" 4
check "the daemon is stopped and started" on 2 sh -ec \
	'systemctl stop huffleraft; systemctl start huffleraft'
check "the unit fires again" fires "echo 5 >$FILE" 5
check "the daemon is killed" on 2 sh -c \
	'kill -KILL "$(systemctl show --value -p MainPID huffleraft)"'
check "systemd restarts it" poll is 1 on 2 \
	systemctl show --value -p NRestarts huffleraft
check "it is ready" poll on 2 systemctl is-active huffleraft
check "the unit fires again" fires "echo 6 >$FILE" 6
check "the helper has not failed" lacks "inotify-lost|helper-failed" on 2 journalctl --unit huffleraft

finish
