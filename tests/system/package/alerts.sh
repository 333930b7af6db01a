#!/bin/sh
#
# Monitors two members and a mirror as the guides say, with Debian's Prometheus,
# node_exporter and cron. The jobs run each minute, and the rules wait less; alerts_test.yml
# tests their real waits. The jobs for mail run by hand here, and under cron in recipes/cron.sh.

. "$(dirname "$0")/../../integration/lib/lib.sh"
. "$(dirname "$0")/machine_lib.sh"
. "$(dirname "$0")/unattended_lib.sh"

WAIT_LIMIT=240
POLL_PERIOD=1
COLLECTOR=/var/lib/prometheus/node-exporter
# A busy machine can have slow syncs and round trips for longer than the shortened waits.
FIRING='ALERTS{alertstate="firing", alertname!~".*Disk.*", topic!~"sync|network"}'

serve_metrics() {
	run "$1" "echo metrics-listen = 10.0.0.$1:8742 >>/etc/huffleraft/huffleraft.conf; systemctl reload huffleraft"
}

# add_under KEY: inserts standard input into the prometheus.yml of machine 3.
add_under() {
	sed -i "/^$1:/r /dev/stdin" "$WORK/root3/etc/prometheus/prometheus.yml"
}

# Edits Debian's configuration. Machine 3 is no member, so it has no daemon to scrape. Debian's
# own jobs get no targets, or each alert of that machine would fire twice.
start_prometheus() {
	run 3 'sed -Ei "s/(_interval|_timeout): +[0-9]+s/\1: 2s/; s/\[.localhost:9[0-9]+.\]/[]/" /etc/prometheus/prometheus.yml' &&
		documented "Prometheus and probes" | add_under rule_files &&
		documented "Prometheus and probes" 2 | sed 's/, 10.0.0.3:8742//' | add_under scrape_configs &&
		documented "Alert on deployments and backups" 2 | add_under scrape_configs &&
		run 3 'sed -E "s/for: (20m|1h)/for: 50s/; s/> 600/> 70/" /usr/share/doc/huffleraft/examples/huffleraft-alerts.yml \
			>/etc/prometheus/huffleraft-alerts.yml
			promtool check config /etc/prometheus/prometheus.yml; systemctl start prometheus'
}

# install_job I HEADING [N]
install_job() {
	follow_docs "$@" && run "$1" 'sed -i "s,^\*/5,*," /etc/cron.d/huffleraft-*'
}

# run_job I: runs the machine's jobs now, as the alerts' remedy says.
run_job() {
	run "$1" 'sed "s/^\*.* root //" /etc/cron.d/huffleraft-* | sh'
}

# mail_of I MINUTE HEADING [N]: prints what the documented job of that minute would mail.
mail_of() {
	job=$(documented "$3" "${4:-1}" | sed -n "s/^$2 .* root //p" | grep .) || return 1
	on "$1" sh -c "$job" 2>&1 | sed -E '/^warning +(sync|network) /d'
}

# query QUERY: prints the alert, the machine and the topic or file of each result.
query() {
	on 3 curl -fsS --data-urlencode "query=$1" http://127.0.0.1:9090/api/v1/query >"$WORK/answer" &&
		python3 -c 'import json, sys
for result in json.load(sys.stdin)["data"]["result"]:
    labels = [result["metric"].get(key) for key in ("alertname", "instance", "topic", "file")]
    print(*(label.split("/")[-1].split(":")[0] for label in labels if label))' <"$WORK/answer" | sort
}

# sees PATTERN QUERY: waits until a result matches.
sees() {
	poll has_result "$@"
}

has_result() {
	query "$2" >"$WORK/results" && grep -x "$1" "$WORK/results"
}

fires() {
	sees "Huffleraft$1" "$FIRING"
}

# Waits until no alert fires or is pending for a job's finding or file. It runs the jobs, to save cron's minute.
clears() {
	poll eval 'on_each "1 2 3" run_job; is "" query "ALERTS{alertname=~\".*(Doctor|File).*\", topic!~\"sync|network\"}"'
}

# is_noticed I TOPIC: expects a pending alert, once that machine's job has run.
is_noticed() {
	run_job "$1" && sees "HuffleraftDoctorWarns 10.0.0.$1 $2" ALERTS
}

must "three machines boot" on_each "1 2 3" create_machine
must "a machine has an older package" install_older_package 2
must "two machines form a cluster with deployments" form_cluster
must "the third machine mirrors a subtree" start_mirror
must "the members serve metrics" on_each "1 2" serve_metrics
must "the machines run cron and node_exporter" on_each "1 2 3" on systemctl start cron prometheus-node-exporter
must "Prometheus starts" start_prometheus

# ---- Harmless states, which last until the end ----
must "a user has an old file of their own" run 1 "echo 'my_backup 1' >$COLLECTOR/huffleraft-backup.prom
	touch -d yesterday $COLLECTOR/huffleraft-backup.prom"
must "a member is upgraded, but not reloaded" run 2 'dpkg --install /packages/huffleraft_*.deb'
must "history is dropped early" run 1 'huffctl config set history-bytes 1MiB --yes
	for i in $(seq 12); do head -c 500000 /dev/urandom >/mnt/kv/large$i; rm /mnt/kv/large$i; done'

check "the members install doctor's job" on_each "1 2" install_job "Alert on deployments and backups"
check "the mirror installs its job" install_job 3 "Monitor a mirror" 2
check "cron hands each member's findings to Prometheus" poll is "10.0.0.1 quorum
10.0.0.2 quorum" query 'huffleraft_doctor_findings{topic="quorum", level="warning"}'
check "Prometheus sees the dropped history" sees "10.0.0.1 history" 'huffleraft_doctor_findings{level="warning"}'
check "Prometheus sees the daemon that was not reloaded" sees "HuffleraftOldProgram 10.0.0.2 program" ALERTS
check "Prometheus sees the user's own file" sees "10.0.0.1 huffleraft-backup.prom" node_textfile_mtime_seconds
for i in 1 2; do
	check "member $i gets no hourly mail about a harmless state" is "" mail_of "$i" 17 "Get mail about problems"
done
check "the daily mail names the daemon that was not reloaded" \
	exits_with 0 "the daemon still runs" mail_of 2 47 "Get mail about problems"
check "a working mirror gets no mail" is "" mail_of 3 17 "Monitor a mirror" 3

# ---- Harmless events, each of which a job happens to see ----
must "an edit has a typo" edit typo
check "a typo is noticed" is_noticed 1 deploy
must "the typo is corrected" edit good
check "the correction ends the wait" clears
must "a node stops" on 1 systemctl stop huffleraft
check "an outage is noticed" is_noticed 1 node
must "the node starts and reloads" run 1 'systemctl start huffleraft; echo >/mnt/kv/key; systemctl reload huffleraft'
check "the node's return ends the wait" clears
check "nothing harmless has fired an alert" is "" query "count_over_time(${FIRING}[1h])"

# ---- Failures ----
must "an edit is rejected" edit typo
must "a member's backups have failed for two days" run 1 'mount -o ro -t tmpfs tmpfs /var/backups/huffleraft
	touch -d "-2 days" /var/lib/huffleraft-backup/*; ! systemctl start huffleraft-backup'
must "the mirror has been stopped for two minutes" run 3 "systemctl stop $MIRROR; touch -d '-2 minutes' /srv/web/confirmed"
must "a member's cron dies" on 2 systemctl stop cron
must "a second mirror has never had a copy" run 3 "$(documented "Monitor a mirror" 2 | sed 's/web/new.example/g; s,^\*/5,*,')"
check "a rejected edit fires" fires "DoctorWarns 10.0.0.1 deploy"
check "a failing backup fires" fires "DoctorWarns 10.0.0.1 backup"
check "a stopped mirror fires" fires "FileOutdated 10.0.0.3 huffleraft-mirror-web.prom"
check "a mirror that fails from the start fires" fires "FileOutdated 10.0.0.3 huffleraft-mirror-new.example.prom"
check "a dead job fires" fires "FileOutdated 10.0.0.2 huffleraft-doctor.prom"
check "the hourly mail names a failing backup" exits_with 0 "has failed" mail_of 1 17 "Get mail about problems"
check "a stopped mirror gets mail" exits_with 0 "is outdated" mail_of 3 17 "Monitor a mirror" 3

must "the edit is corrected" edit good
must "a backup succeeds" run 1 'umount /var/backups/huffleraft; systemctl restart huffleraft-backup'
must "the mirror starts" on 3 systemctl start "$MIRROR"
must "cron starts" on 2 systemctl start cron
must "the second mirror has a copy for the next hour" run 3 'mkdir /srv/new.example; touch -d "1 hour" /srv/new.example/confirmed'
check "cron alone clears each alert after its cure, also for a mirror whose name has a dot" poll is "" query "$FIRING"

must "a deployment stops" on 1 systemctl stop "$DEPLOYMENT"
must "a member's node_exporter stops" on 2 systemctl stop prometheus-node-exporter
check "a stopped deployment fires" eval 'run_job 1; fires "DoctorWarns 10.0.0.1 deploy"'
check "a member without findings fires" fires DoctorMissing
check "a machine whose files cannot be scraped fires" fires "FilesUnreachable 10.0.0.2"
must "the deployment starts" on 1 systemctl start "$DEPLOYMENT"
must "node_exporter starts" on 2 systemctl start prometheus-node-exporter
check "the three alerts clear after their cures" clears
check "no harmless state has fired an alert since" is "" query \
	"count_over_time(${FIRING}[1h]) unless count_over_time(ALERTS{alertname=~\".*(Doctor|File).*\", topic=~\"|deploy|backup\",
		file!~\".*backup.*\"}[1h])"

must "the jobs are deleted" on_each "1 2 3" run "rm /etc/cron.d/huffleraft-* $COLLECTOR/huffleraft-*"
check "no alert is pending without the jobs" poll is "" query 'ALERTS{alertname!~".*Disk.*"}'
check "the machines shut down" on_each "1 2 3" shut_down

finish
