# shellcheck shell=sh
# A cluster of the machines 1 and 2 that deploy /etc/app, and a mirror on machine 3; source
# after machine_lib.sh. The machines need sshd and rsync.
#
# The deployments' check rejects the word "typo", and their reload fails for "fatal". Each
# reload adds a line to /reloads, and so does each run of the mirror's command.

DEPLOYMENT=huffleraft-deploy@etc-app
MIRROR=huffleraft-mirror@web

# run I SCRIPT
run() {
	on "$1" sh -ec "$2" </dev/null
}

# on_each 'I...' FUNCTION [ARGUMENT...]: calls it with each machine as the first argument.
on_each() (
	machines=$1 action=$2
	shift 2
	for machine in $machines; do
		"$action" "$machine" "$@" || exit
	done
)

form_cluster() {
	line=$(on 1 huffctl init) && run 2 "$line" &&
		run 1 'mkdir /mnt/kv/app /mnt/kv/web; echo good | tee /mnt/kv/app/config /mnt/kv/web/page' &&
		on_each "1 2" run 'huffctl deploy add --yes /mnt/kv/app /etc/app --one-at-a-time \
			--check "! grep typo config" --reload "echo >>/reloads; ! grep fatal config"'
}

start_mirror() {
	key=$(run 3 'ssh-keygen -q -t ed25519 -N "" -f /root/.ssh/id_ed25519; cat /root/.ssh/*.pub') &&
		documented "Set up a mirror" | sed "s,ssh-ed25519.*,$key," | write_file 1 /root/.ssh/authorized_keys &&
		on 1 systemctl start ssh &&
		printf '%s\n' HOSTS=10.0.0.1 DIRECTORY=/srv/web 'COMMAND=echo >>/reloads; . /root/command' |
		write_file 3 /etc/huffleraft-mirror/web.conf &&
		run 3 "echo StrictHostKeyChecking accept-new >/root/.ssh/config; : >/root/command
			systemctl enable --now $MIRROR" && poll on 3 test -e /srv/web/.huffleraft-mirror/applied
}

# edit WORD: changes the deployments' source.
edit() {
	run 1 "echo $1 >/mnt/kv/app/config"
}

# ---- Upgrades ---------------------------------------------------------

# make_older I PROGRAM...: lets these programs of the machine give an older version.
make_older() (
	machine=$1
	shift
	write_file "$machine" /root/relabel.sh <"$SOURCE/tests/integration/lib/relabel.sh" || exit
	for program; do
		run "$machine" "sh /root/relabel.sh 0.9.9 $program >/older; cat /older >$program" || exit
	done
)

# install_older_package I: also leaves that package in /older.deb.
install_older_package() {
	run "$1" 'dpkg-deb --raw-extract /packages/huffleraft_*.deb /package' &&
		make_older "$1" /package/usr/bin/huffleraft /package/usr/bin/huffctl &&
		run "$1" 'sed -i "s/^Version: .*/Version: 0.9.9/" /package/DEBIAN/control
			dpkg-deb -Znone --build /package /older.deb; dpkg --install /older.deb'
}

# invocation I UNIT: prints an ID that each start of the unit changes.
invocation() {
	on "$1" systemctl show --value --property InvocationID "$2" | grep .
}

# restarts I UNIT COMMAND...: expects the command to succeed, and answers whether the unit has restarted.
restarts() (
	machine=$1 unit=$2
	shift 2
	before=$(invocation "$machine" "$unit") && "$@" && on "$machine" systemctl is-active "$unit" &&
		after=$(invocation "$machine" "$unit") || exit 2
	[ "$after" != "$before" ]
)

# runs_installed_program I: expects the deployment's huffctl to be the installed file.
runs_installed_program() {
	run "$1" "test /proc/\$(systemctl show --value --property MainPID $DEPLOYMENT)/exe -ef \$(command -v huffctl)"
}

reloads() {
	on "$1" grep -c '' /reloads
}

# Prints how often the machines have retried an edit.
retries() {
	on_each "1 2" on journalctl --unit "$DEPLOYMENT" >"$WORK/journals" && sed -n '/: retry . of/p' "$WORK/journals" | wc -l
}

# check_upgrades OLDER CURRENT: each argument is a script that installs that release. The
# machines begin with the older one.
check_upgrades() {
	must "two machines form a cluster with deployments" form_cluster
	must "the third machine mirrors a subtree" start_mirror
	must "a second deployment is stopped" run 1 'huffctl deploy add --yes /mnt/kv/web /etc/stopped
		huffctl deploy status; systemctl stop huffleraft-deploy@etc-stopped'
	daemon=$(on 1 cat /var/lib/huffleraft/default/LOCK)

	check "an upgrade restarts a deployment" restarts 1 "$DEPLOYMENT" run 1 "$2"
	check "the deployment runs the new program" poll runs_installed_program 1
	check "an upgrade leaves the daemon alone" is "$daemon" on 1 cat /var/lib/huffleraft/default/LOCK
	check "an upgrade starts no stopped deployment" \
		exits_with 3 inactive on 1 systemctl is-active huffleraft-deploy@etc-stopped
	must "the stopped deployment is removed" on 1 huffctl deploy remove /etc/stopped
	check "the restarted deployment reports" poll on 1 huffctl deploy status
	check "an upgrade reloads no deployed service" is 1 reloads 1
	check "a second installation restarts nothing" not restarts 1 "$DEPLOYMENT" run 1 "$2"
	check "doctor notes the old daemon" fails_with "^note +program +the daemon still runs 0\.9\." on 1 huffctl doctor
	must "the node reloads" on 1 systemctl reload huffleraft
	check "the reload ends that note" lacks program on 1 huffctl doctor --metrics

	check "an upgrade restarts a mirror" restarts 3 "$MIRROR" run 3 "$2"
	check "the restarted mirror runs its command once" poll is 2 reloads 3
	must "the subtree changes" run 1 'echo new >/mnt/kv/web/page'
	check "the restarted mirror follows" poll is new on 3 cat /srv/web/current/page

	must "an edit is fatal" edit fatal
	must "one machine holds that edit back" poll exits_with 1 "has taken this edit back" on 1 huffctl deploy status
	must "the other machine has retried it" eval '(WAIT_LIMIT=120; poll is 1 retries)'
	must "the retry has ended" poll exits_with 1 "taken back" on 1 huffctl deploy status
	must "the first machine has the older release" run 1 "$1"
	before=$(on_each "1 2" reloads)
	must "both machines are upgraded" on_each "1 2" run "$2"
	check "an edit stays held back after an upgrade" \
		poll exits_with 1 "has taken this edit back" on 1 huffctl deploy status
	check "the last retry stays pending after an upgrade" poll exits_with 1 "retry pending" on 1 huffctl deploy status
	check "an upgrade tries no edit that was taken back" is "$before" on_each "1 2" reloads
	must "the edit is corrected" eval 'edit good && poll on 1 huffctl deploy status'

	must "two machines have the older release" on_each "1 3" run "$1"
	must "a deployment's reload installs the upgrade" run 1 "huffctl deploy add --yes /mnt/kv/app /etc/app \
		--reload 'test ! -e upgrade || { { $2; } >/upgrade.log 2>&1 && echo done >>/upgrade.log; }'"
	check "a deployment that runs an upgrade is not restarted" not restarts 1 "$DEPLOYMENT" \
		eval 'run 1 "touch /mnt/kv/app/upgrade" && poll on 1 grep -sx done /upgrade.log'
	check "that upgrade says what is left to do" on 1 grep "restart them yourself" /upgrade.log
	must "that advice is followed" run 1 "$(on 1 sed -n 's/.*restart them yourself: //p' /upgrade.log)"
	check "that advice gives the deployment the new program" poll runs_installed_program 1
	echo "test ! -e /srv/web/current/upgrade || { { $2; } >/upgrade.log 2>&1 && echo done >>/upgrade.log; }" |
		write_file 3 /root/command
	check "a mirror that runs an upgrade is not restarted" not restarts 3 "$MIRROR" \
		eval 'run 1 "touch /mnt/kv/web/upgrade" && poll on 3 grep -sx done /upgrade.log'
}
