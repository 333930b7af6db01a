#!/bin/sh
#
# Follows docs/recipes/registry.md with Traefik.

. "$(dirname "$0")/../../integration/lib/lib.sh"
. "$(dirname "$0")/recipe_lib.sh"
. "$(dirname "$0")/registry_lib.sh"

need_program traefik
NO_ROUTE="404 page not found"

request() {
	on 1 curl -s -m 2 -H "Host: www.example.com" localhost
}

# answers TEXT
answers() {
	poll is "$1" request
}

has_route() {
	request | grep -x 'machine[23]'
}

install_traefik() {
	documented "An entry for Traefik" 2 | write_file 1 /etc/systemd/system/traefik.service &&
		on 1 systemctl enable --now traefik
}

must "three machines form a cluster" form_cluster
must "nginx gives up port 80" on 1 systemctl disable --now nginx
check "a machine registers its service" add_instance 2 "An entry for Traefik"
must "the entry exists" poll on 1 test -e /mnt/kv/registry/web-machine2.yml
must "the first block is pasted again" paste_block 2 "Register a service"
check "another account cannot add an entry" fails_with "Permission denied" \
	on 2 runuser -u nobody touch /mnt/kv/registry/other.yml

must "Traefik has only its unit" install_traefik
must "one machine boots early after a power cut" boot_alone
must "Traefik has failed to read the directory" poll run 1 'journalctl --boot --unit traefik | grep /mnt/kv/registry'
must "the other machines boot" boot_others
must "the entry exists" poll on 1 test -e /mnt/kv/registry/web-machine2.yml
check "without the drop-in, a Traefik that started before the quorum has no route" is "$NO_ROUTE" request

check "Traefik gets the drop-in" follow_docs 1 "Start Traefik with the node"
check "Traefik routes to the service" answers machine2
check "Traefik does not run as root" is_unprivileged traefik
must "the service stops" on 2 systemctl stop web
check "the route of an unhealthy service disappears" answers "$NO_ROUTE"
must "Traefik's node restarts" on 1 systemctl restart huffleraft
must "Traefik has started" answers "$NO_ROUTE"
must "another machine registers its service" add_instance 3 "An entry for Traefik"
check "Traefik finds a new instance after its node's restart" answers machine3

must "the first service starts" on 2 systemctl start web
must "both entries exist" poll on 1 test -e /mnt/kv/registry/web-machine2.yml
SERVING=$(request | tr -cd 23)
must "the machine that gets the requests dies" end_machine "$SERVING" KILL
check "the other instance takes over" answers "machine$((5 - SERVING))"
must "the other service stops" on $((5 - SERVING)) systemctl stop web
check "the route of a dead machine disappears" answers "$NO_ROUTE"
must "that service starts" on $((5 - SERVING)) systemctl start web
must "its route returns" poll has_route
must "the dead machine boots" boot_machine "$SERVING"

must "two nodes stop" lose_quorum
must "reads fail" poll is_unavailable on 1 ls /mnt/kv/registry
check "Traefik keeps its routes without a quorum" has_route
must "one machine boots early after a power cut" boot_alone
check "Traefik does not start without a quorum" poll has_failed_to_start traefik
must "the other machines boot" boot_others
check "Traefik has its routes once the quorum is back" poll has_route
check "reads without a quorum are allowed" follow_docs 1 "Without a quorum"
must "one machine boots alone" boot_alone
check "with read-only, Traefik has its routes without a quorum" \
	poll is 502 on 1 curl -s -o /dev/null -w '%{http_code}' -H "Host: www.example.com" localhost
must "the other machines boot" boot_others
must "the service is reachable" poll has_route

check "Traefik stops following the services" stop_following traefik
must "the copy and the mount differ" run 1 'echo local >/srv/traefik-entries/note; echo shared >/mnt/kv/registry/note'
must "a second paste is refused" not stop_following traefik
check "a second paste keeps the local files" is local on 1 cat /srv/traefik-entries/note
must "the machine leaves the cluster" leave_cluster web-route
check "Traefik keeps its routes without huffleraft" poll has_route

finish
