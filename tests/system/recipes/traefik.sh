#!/bin/sh
#
# Follows docs/recipes/registry.md with Traefik.

. "$(dirname "$0")/../../integration/lib/lib.sh"
. "$(dirname "$0")/recipe_lib.sh"
. "$(dirname "$0")/registry_lib.sh"

need_program traefik
ROUTES=/var/lib/traefik-routes/web.yml

request() {
	on 1 curl -s -m 2 -H "Host: www.example.com" localhost/name
}

# Prints the different answers to six requests.
answers() {
	for _ in 1 2 3 4 5 6; do
		request || echo "no answer"
	done | sort -u | xargs
}

# reaches MACHINES: waits until the requests go to exactly these.
reaches() {
	poll is "$1" answers
}

# lists MACHINES: waits until Traefik's file has exactly these.
lists() {
	poll is "$1" run 1 "grep -o 'machine[0-9]' $ROUTES | sort | xargs"
}

# Traefik reads its file up to two seconds late, so its answers alone may be outdated.
has_both() {
	lists "machine2 machine3" && reaches "machine2 machine3"
}

install_traefik() {
	follow_docs 1 "Give Traefik the entries" &&
		documented "Give Traefik the entries" 2 | write_file 1 /etc/systemd/system/traefik.service &&
		on 1 systemctl enable --now traefik
}

# Gives machine 3 a front page that is slow, knows only some host names, and redirects to a missing page.
complicate_front_page() {
	write_file 3 /srv/web/cgi-bin/index.cgi <<-'END' &&
		#!/bin/sh
		sleep 1.2
		echo "$REMOTE_ADDR" >>/srv/visitors
		case $HTTP_HOST in
		localhost* | www.example.com) printf 'Status: 302 Found\r\nLocation: /missing\r\n\r\n' ;;
		*) printf 'Status: 400 Bad Request\r\n\r\n' ;;
		esac
	END
		run 3 'chmod +x /srv/web/cgi-bin/index.cgi; rm /srv/web/index.html'
}

# Removes the directory, although the instances renew their entries meanwhile.
remove_registry() {
	BEFORE=$(on 1 cat /mnt/kv/.revision) && poll on 1 rm -rf /mnt/kv/registry
}

must "three machines form a cluster" form_cluster
must "nginx gives up port 80" on 1 systemctl disable --now nginx
check "a machine registers its service" add_instance 2 "An entry for Traefik"
must "the entry exists" poll on 1 test -e /mnt/kv/registry/web-machine2.url
must "the first block is pasted again" paste_block 2 "Register a service"
check "another account cannot add an entry" fails_with "Permission denied" \
	on 2 runuser -u nobody touch /mnt/kv/registry/other.url

check "Traefik gets the entries" install_traefik
check "Traefik routes to the service" reaches machine2
check "Traefik does not run as root" is_unprivileged traefik
must "the service stops" on 2 systemctl stop web
check "an unhealthy service leaves Traefik's file" lists ""
check "Traefik has no server without an instance" reaches "no available server"
must "Traefik's node restarts" on 1 systemctl restart huffleraft
must "another machine registers its service" add_instance 3 "An entry for Traefik"
check "Traefik finds a new instance after its node's restart" reaches machine3
must "the first service starts" on 2 systemctl start web
check "Traefik spreads the requests over both instances" has_both
must "a front page is slow, checks the host name and redirects" complicate_front_page
must "Traefik has checked that page twice" poll run 3 '[ "$(grep -cF 10.0.0.1 /srv/visitors)" -ge 2 ]'
check "Traefik uses an instance that passes the check of its own unit" has_both
must "the front page is plain again" on 3 cp /srv/web/name /srv/web/index.html

must "an entry has other text than an address" run 2 \
	'printf "%s\n" "\"}, {{ broken" "registry/web-x.url	http://machine1" >/mnt/kv/registry/web-odd.url'
must "a machine dies" end_machine 3 KILL
check "the other instance takes over" reaches machine2
check "Traefik's file has neither a dead machine nor the odd entry" lists machine2
must "the dead machine boots" boot_machine 3
check "the instance returns with its machine" has_both

must "the registry is removed by mistake" remove_registry
must "the removal is undone" on 1 huffctl undo --yes --removed /mnt/kv/registry "$((BEFORE + 1))..$(on 1 cat /mnt/kv/.revision)"
check "Traefik has both instances after rm -rf and undo" has_both
must "a service stops" on 3 systemctl stop web
check "Traefik's file follows the restored registry" lists machine2
must "that service starts" on 3 systemctl start web
must "its route returns" has_both

must "two nodes stop" lose_quorum
must "reads fail" poll is_unavailable on 1 ls /mnt/kv/registry
check "Traefik keeps its routes without a quorum" reaches "machine2 machine3"
must "a service stops" on 3 systemctl stop web
check "Traefik avoids a dead instance without a quorum" reaches machine2
must "Traefik's machine reboots" eval 'end_machine 1 KILL && boot_machine 1'
check "Traefik starts with its routes without a quorum" reaches machine2
must "the nodes start" regain_quorum
check "Traefik's file follows the registry once the quorum is back" lists machine2
must "the service starts" on 3 systemctl start web
must "its route returns" has_both

must "Traefik stops following the services" on 1 systemctl disable --now web-routes
must "the machine leaves the cluster" leave_cluster web-route
check "Traefik keeps its routes without huffleraft" reaches "machine2 machine3"

finish
