#!/bin/sh
#
# Tests install.sh on machines that run systemd: a cluster with a node from
# Debian 14's package, failures that systemd must see, an upgrade, and the removal.

. "$(dirname "$0")/../../integration/lib/lib.sh"
. "$(dirname "$0")/../package/machine_lib.sh"
. "$(dirname "$0")/archive_lib.sh"

# run I SCRIPT
run() {
	on "$1" sh -ec "$2"
}

# set_up I SYSTEM: boots a machine that has the archive and the configuration.
set_up() {
	create_machine "$1" "$2" && unpack amd64 "$WORK/root$1/archive" &&
		mkdir -p "$WORK/root$1/etc/huffleraft" &&
		cp -p "$WORK/token" "$SOURCE/examples/huffleraft.conf" \
			"$WORK/root$1/etc/huffleraft"
}

is_healthy() {
	on "$1" grep -sx "quorum: yes, 3 of 3 voters reachable" /mnt/kv/.status &&
		on "$1" grep -x ok /mnt/kv/.health
}

# pid_on I [UNIT]
pid_on() {
	on "$1" systemctl show --value --property MainPID "${2:-huffleraft}"
}

# Prints the program that the service on machine I runs.
program_on() {
	on "$1" readlink "/proc/$(pid_on "$1")/exe"
}

installed_on() {
	run "$1" 'find /usr/local /usr/sbin -path "*huff*" -printf "%p %i\n" >/tmp/installed && sort /tmp/installed'
}

# Starts a service on machine 1 that holds a lock, and leaves its process in $JOB.
start_job() {
	{
		cat "$SOURCE/examples/systemd/locks.conf"
		printf '%s\n' '[Service]' 'ExecStart=flock /mnt/kv/lock sleep infinity'
	} | write_file 1 /etc/systemd/system/job.service &&
		on 1 systemctl enable --now job && poll job_has_lock && JOB=$(pid_on 1 job)
}

job_has_lock() {
	on 2 flock --nonblock --conflict-exit-code 9 /mnt/kv/lock true
	[ "$?" = 9 ]
}

new_token "$WORK/token"
for i in 1 2; do
	must "machine $i boots" set_up "$i" base
	check "the archive is installed" on "$i" /archive/install.sh
done
must "machine 3 boots with the package" set_up 3 ../forky/installed
check "install.sh leaves it alone" \
	exits_with 1 "Debian package is installed" on 3 /archive/install.sh
check "it needs root" exits_with 1 "as root" \
	on 1 setpriv --reuid 1000 --regid 1000 --clear-groups /archive/install.sh
check "nothing was enabled" fails_with disabled on 1 systemctl is-enabled huffleraft
for file in man/man1/huffctl.1 man/man8/huffleraft.8 bash-completion/completions/huffctl \
	doc/huffleraft/docs/use/keys.md doc/huffleraft/docs/operate/recovery.md \
	doc/huffleraft/CHANGELOG.md doc/huffleraft/docs/reference/consistency.md \
	doc/huffleraft/docs/internals/raft.md \
	doc/huffleraft/docs/install.md doc/huffleraft/examples/huffleraft-alerts.yml \
	doc/huffleraft/examples/load-keys.py; do
	check "$file is installed" on 1 test -s "/usr/local/share/$file"
done
check "huffleraft-mirror is installed" on 1 huffleraft-mirror --help
check "every unit of the package is installed" \
	is_same "$(run 3 'cd /lib/systemd/system; ls huffleraft*')" \
	run 1 'cd /usr/local/lib/systemd/system; ls'

for i in 1 2 3; do
	check "node $i starts" on "$i" systemctl enable --now huffleraft
done
for i in 1 2 3; do
	check "node $i is one of three voters" poll is_healthy "$i"
done
check "a static node writes" run 1 'echo one >/mnt/kv/key'
check "the packaged node reads" is one on 3 cat /mnt/kv/key
check "mount(8) finds the helper" run 1 'mkdir /mnt/other
	mount -t huffleraft -o conf=/dev/null,bootstrap,listen=127.0.0.1:8750,data-dir=/other \
		other /mnt/other
	grep leader /mnt/other/.status; umount /mnt/other'

# ---- An aborted connection ----
JOB=
must "a job holds a lock" start_job
check "its node reloads" on 1 systemctl reload huffleraft
check "the job runs on" is "$JOB" pid_on 1 job
check "with its lock" job_has_lock
check "the node's restart is put off, and will fail" run 1 'mkdir /run/systemd/system/huffleraft.service.d /starts
	printf "[Service]\nRestartSec=1h\nExecStartPre=/bin/mktemp -p /starts\nExecStartPre=/bin/false\n" \
		>/run/systemd/system/huffleraft.service.d/late.conf
	systemctl daemon-reload'
check "umount -f aborts the busy mount" fails_with busy on 1 umount -f /mnt/kv
check "the node fails" poll run 1 'journalctl -u huffleraft | grep "Main process.*status=1/"'
check "the job stops without waiting for the restart" poll on 1 test ! -e "/proc/$JOB"
sleep 6 # From systemd 257 on, the job makes it ignore RestartSec.
check "the node pauses between its starts" run 1 'find /starts -type f -printf "%T@\n" | sort |
	awk "\$1 - last < 2 { exit 1 } { last = \$1 }"'
check "the usual delay returns" run 1 'rm -r /run/systemd/system/huffleraft.service.d
	systemctl daemon-reload'
check "systemd restarts the node" poll is_healthy 1
check "systemd restarts the job" poll on 1 systemctl is-active job
check "the restarted job has the lock again" poll job_has_lock
check "the job is disabled" on 1 systemctl disable --now job

# ---- A reload that cuts the node off ----
PID=$(pid_on 1)
new_token "$WORK/root1/etc/huffleraft/token"
check "a reload with a wrong token fails" fails_with "Job for huffleraft.service failed" \
	on 1 systemctl reload huffleraft
check "the journal says why" poll run 1 'journalctl --identifier huffctl | grep quorum'
cp "$WORK/token" "$WORK/root1/etc/huffleraft"
check "a reload with the right one works" on 1 systemctl reload huffleraft
check "the node is back" poll is_healthy 1
check "without a restart" is "$PID" pid_on 1

# ---- Upgrade ----
OLD=archive/root/usr/local/libexec/huffleraft/obsolete
check "a version with another file is installed" run 1 ": >/$OLD; /archive/install.sh; rm /$OLD"
BEFORE=$(installed_on 1) PID=$(pid_on 1)
check "an archive for another architecture is refused" exits_with 1 "do not run here" run 1 \
	'cp -a /archive /foreign
	printf "\\267" | dd of=/foreign/root/usr/local/bin/huffleraft bs=1 seek=18 conv=notrunc
	/foreign/install.sh'
check "a full disk ends an upgrade" exits_with 1 "No space" run 1 \
	'trap "umount /usr/local/share/man" EXIT
	mount -t tmpfs -o size=4k tmpfs /usr/local/share/man; /archive/install.sh'
check "the failed upgrades have changed no file" is "$BEFORE" installed_on 1
check "an upgrade asks for a reload" exits_with 0 "until you reload" on 1 /archive/install.sh
check "it has removed the obsolete file" not on 1 test -e "/${OLD#archive/root/}"
check "a first installation over a running daemon asks for a reload" exits_with 0 "until you reload" \
	run 1 'rm /usr/local/share/doc/huffleraft/installed-files; /archive/install.sh'
check "the daemon was not restarted" is "$PID" pid_on 1
check "it serves" run 1 'echo two >/mnt/kv/key'
check "it reloads" on 1 systemctl reload huffleraft
check "into the new program" is /usr/local/bin/huffleraft \
	run 1 'readlink "/proc/$(cat /var/lib/huffleraft/default/LOCK)/exe"'
check "it restarts" on 1 systemctl restart huffleraft
check "with the new program" is /usr/local/bin/huffleraft program_on 1
check "as a member" poll is_healthy 1

check "the archive replaces the package" exits_with 0 "already configured" run 3 \
	'apt-get --yes remove huffleraft; cd /; CDPATH=/ archive/install.sh
	systemctl enable --now huffleraft'
check "its node runs the static program" is /usr/local/bin/huffleraft program_on 3
check "as a member" poll is_healthy 3

# ---- Removal ----
check "an instance of the template starts" run 2 \
	'printf "bootstrap = true\\nlisten = 127.0.0.1:8741\\n" >/etc/huffleraft/web.conf
	systemctl enable --now huffleraft@web; echo web >/mnt/web/key'
check "the archive is uninstalled" on 2 /archive/install.sh --uninstall
check "the daemons have stopped" not on 2 grep fuse.huffleraft /proc/mounts
check "no file is left" is "" installed_on 2
check "no unit stays enabled" is "" on 2 find /etc/systemd -name 'huffleraft*'
check "a second removal says so" exits_with 1 "not installed" on 2 /archive/install.sh --uninstall
check "a new installation finds the token, the configuration and the data" is "two
web" run 2 '/archive/install.sh >&2; systemctl start huffleraft huffleraft@web
	cat /mnt/kv/key /mnt/web/key'

for i in 1 2 3; do
	check "machine $i shuts down" shut_down "$i"
done

finish
