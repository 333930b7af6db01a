#!/bin/sh
#
# Follows docs/recipes/registry.md with Prometheus.

. "$(dirname "$0")/../../integration/lib/lib.sh"
. "$(dirname "$0")/recipe_lib.sh"
. "$(dirname "$0")/registry_lib.sh"

CONFIG=$WORK/root1/etc/prometheus/prometheus.yml

# Prints the numbers of the machines that the job scrapes.
targets() {
	on 1 curl -fs 'localhost:9090/api/v1/targets?state=active' >"$WORK/targets" || return 1
	grep -oP '"instance":"machine\K[0-9]' "$WORK/targets" | sort | xargs
}

# scrapes NUMBERS: waits for less than Prometheus's default refresh_interval of five minutes.
scrapes() {
	poll is "$1" targets
}

add_job() {
	documented "An entry for Prometheus" 2 >>"$CONFIG" && on 1 systemctl enable --now prometheus
}

must "three machines form a cluster" form_cluster
check "a machine registers its service" add_instance 2 "An entry for Prometheus"
must "Prometheus has the job" add_job
check "Prometheus scrapes the service" scrapes 2
check "Prometheus does not run as root" is_unprivileged prometheus

must "the node of Prometheus stops" on 1 systemctl stop huffleraft
check "Prometheus runs on without its node" scrapes ""
must "that node starts" on 1 systemctl start huffleraft
check "Prometheus has its targets after its node's restart" scrapes 2
must "another machine registers its service" add_instance 3 "An entry for Prometheus"
check "Prometheus finds a new instance after its node's restart" scrapes "2 3"
must "a machine dies" end_machine 3 KILL
check "the target of a dead machine disappears" scrapes 2
must "the dead machine boots" boot_machine 3
check "the target returns with its machine" scrapes "2 3"

must "two nodes stop" lose_quorum
check "Prometheus drops its targets without a quorum" scrapes ""
must "one machine boots early after a power cut" boot_alone
check "Prometheus starts without a quorum" scrapes ""
must "the other machines boot" boot_others
check "Prometheus has its targets once the quorum is back" scrapes "2 3"
check "reads without a quorum are allowed" follow_docs 1 "Without a quorum"
must "one machine boots alone" boot_alone
check "with read-only, Prometheus has its targets without a quorum" scrapes "2 3"
must "the other machines boot" boot_others
must "both entries exist" poll on 1 ls /mnt/kv/registry/web-machine2.json /mnt/kv/registry/web-machine3.json

check "Prometheus stops following the services" follow_docs 1 "Stop following the services"
must "the copy and the mount differ" run 1 'echo local >/srv/prometheus-entries/note; echo shared >/mnt/kv/registry/note'
must "a second paste is refused" not paste_block 1 "Stop following the services"
check "a second paste keeps the local files" is local on 1 cat /srv/prometheus-entries/note
must "the machine leaves the cluster" leave_cluster web-target
check "Prometheus keeps its targets without huffleraft" scrapes "2 3"

finish
