#!/bin/sh
#
# Follows docs/recipes/cron.md with a real cron, and the mail about problems of
# docs/operate/operations.md.

. "$(dirname "$0")/../../integration/lib/lib.sh"
. "$(dirname "$0")/recipe_lib.sh"

WAIT_LIMIT=$((WAIT_LIMIT + 120))

# cron hands its mail to this program.
collect_mail() {
	printf '#!/bin/sh\nsed "1,/^$/d" >>/root/mail\n' | write_file "$1" /usr/sbin/sendmail &&
		on "$1" sh -c 'chmod +x /usr/sbin/sendmail && : >/root/mail'
}

# Makes the hourly line run each minute.
install_alert() {
	follow_docs 3 "Get mail about problems" && on 3 sed -i 's,^17,*,' /etc/cron.d/huffleraft-doctor
}

has_run_twice() {
	on 1 grep -sc . /mnt/kv/report.log | grep -x '[2-9]' && on_all not_running
}

not_running() {
	not on "$1" pgrep -f 'huffctl lock'
}

must "three machines form a cluster" form_cluster
must "each machine collects cron's mail" on_all collect_mail

must "a machine has a deployment" run 2 'mkdir /mnt/kv/app; echo good >/mnt/kv/app/config
	huffctl deploy add --yes /mnt/kv/app /etc/app --check "! grep typo config"; huffctl deploy status'
check "each machine installs the job" on_all follow_docs "Install the job"
check "cron runs the job in two minutes" poll has_run_twice
check "the log has a line for each run" follow_transcript "Install the job" 2
check "a machine that starts late is silent" is "" on 3 sh -c \
	'grep -q " root " /etc/cron.d/report && sed "s/.* root //" /etc/cron.d/report | sh 2>&1'
check "no minute has two runs" is "" on 1 awk 'seen[$1]++' /mnt/kv/report.log
check "the only mail is the notice of the first run" \
	is "huffctl: /mnt/kv/locks/report records no clean exit; starting in 8 s" cat "$WORK"/root[123]/root/mail

check "another machine installs the mail about problems" install_alert
must "the deployment gets a typo" run 1 'echo typo >/mnt/kv/app/config'
check "a rejected edit is mailed" poll grep "^warning .*/etc/app on machine2: rejected.*typo" "$WORK/root3/root/mail"

must "reads are allowed without a quorum" on 1 huffctl config set without-quorum read-only
must "two nodes stop" lose_quorum
check "a lost quorum is mailed" poll grep "the node is down or has no quorum" "$WORK/root1/root/mail"
check "a stopped node is mailed" poll grep "not inside" "$WORK/root2/root/mail"

check "each machine stops sharing the job" on_all follow_docs "Stop sharing the job"
check "no crontab names the job after the way out" on_all run '! grep -r /mnt/kv /etc/cron*'

finish
