#!/bin/sh
#
# Sets up three machines with the role and the nginx recipe, as the guides print them,
# and cuts their power. One boots alone and must serve. It must follow an edit after
# the others have returned. No command repairs anything. Then changes the list of
# deployments, and uninstalls.

. "$(dirname "$0")/../../integration/lib/lib.sh"
. "$(dirname "$0")/../package/machine_lib.sh"
. "$(dirname "$0")/ansible_lib.sh"

# Ansible's default, which copies each module to the host.
export ANSIBLE_PIPELINING=false

LIST=$PLAYBOOKS/group_vars/huffleraft.yml
ODD_FILE='/etc/huffleraft-deploy/srv-odd*.conf'

list_deployments() {
	mkdir -p "${LIST%/*}" && documented "List the deployments" >"$LIST"
}

# Adds an entry with a unit name that needs escapes, and a command that needs quotes.
list_odd_deployment() {
	cat >>"$LIST" <<'END'
  - source: /mnt/kv/nginx/conf.d/
    directory: /srv/odd-name here/
    reload: echo "it's $PWD" >/run/reloaded
END
}

# publish I TEXT: changes the configuration on machine I.
publish() {
	run "$1" "echo 'server { listen 8080; return 200 $2; }' >/mnt/kv/nginx/conf.d/page.conf"
}

# serve TEXT I...
serve() {
	page=$1
	shift
	for host; do
		poll is "$page" curl --silent --noproxy '*' --max-time 2 "10.0.0.$host:8080" || return 1
	done
}

boots_and_serves() {
	boot_machine "$1" && serve "$2" "$1"
}

cut_power() {
	end_machine 1 KILL && end_machine 2 KILL && end_machine 3 KILL
}

must "three machines boot" create_hosts 1 2 3
must "they run nginx" each 'systemctl enable --now nginx'
check "the guide's inventory is the example's" \
	is "$(cat "$PLAYBOOKS/inventory.ini")" documented "Set up a cluster with Ansible"
check "the guide's command sets up the cluster" follow_guide "Set up a cluster with Ansible" 2
must "the guide's deployments are listed" list_deployments
check "the role names a missing source" fails_with "/mnt/kv/nginx is missing" play --limit one
check "the recipe shares the configuration" follow_docs 1 "Share the configuration"
check "--check reports a missing deployment" exits_with 0 changed=1 play --check
check "--check deploys nothing" on 2 test ! -e /etc/.nginx.deploy
check "the role deploys the configuration" play
[ "$FAILED" = 0 ] || finish
must "one machine edits the configuration" publish 1 before
check "all machines serve the edit" serve before 1 2 3
must "a machine has a local edit" run 3 'echo "# local" >>/etc/nginx/nginx.conf'
check "a second run with deployments changes nothing" changes_nothing
check "the second run has kept the local edit" on 3 grep -x "# local" /etc/nginx/nginx.conf

must "all machines lose power" cut_power
check "a machine that boots alone serves within 15 s" within 15000 boots_and_serves 2 before
sed -n 's/^took/# &/p' "$OUTPUT"
must "the other machines boot" eval 'boot_machine 1 && boot_machine 3'
check "the other machines serve too" serve before 1 3
check "one of them edits the configuration" poll publish 3 after
check "the machine that booted alone follows the edit" serve after 2
check "the other machines follow the edit" serve after 1 3

check "the guide's service and turns are stored" \
	is 2 on 2 grep -cE '^DEPLOY_(SERVICE="nginx"|OPTIONS="--one-at-a-time")' /etc/huffleraft-deploy/etc-nginx.conf
must "the configuration names a port in use" publish 1 "after; listen 8740"
check "the guide's reload notices a port in use" \
	poll fails_with "taken back.*already in use" on 1 huffctl deploy status
must "the port is corrected" publish 1 after
must "the deployments end" poll on 1 huffctl deploy status

must "the list grows" list_odd_deployment
check "the role adds a second deployment" play --limit one
check "quotes and variables reach the command" is "it's /srv/odd-name here" on 1 cat /run/reloaded
check "an entry with odd characters is not added again" changes_nothing --limit one
must "the deployment is stored as by 0.8.0, with a timeout of its own" \
	run 1 "sed -i '/^DEPLOY_SERVICE/d; /^DEPLOY_OPTIONS/d; s/=60000ms/=5000ms/' $ODD_FILE"
check "a deployment of 0.8.0 is not added again" changes_nothing --limit one
printf '%s\n' "    timeout: 1.5m" "    service:" "    one_at_a_time: 'no'" >>"$LIST"
check "the role applies a timeout" play --limit one
check "the timeout is stored" run 1 "grep -x DEPLOY_TIMEOUT=90000ms $ODD_FILE"
check "a quoted no takes no turns" run 1 "! grep one-at-a-time $ODD_FILE"
sed -i s/1.5m/90/ "$LIST"
check "the same timeout in seconds changes nothing" changes_nothing --limit one
check "an empty list of deployments changes nothing" changes_nothing --limit one \
	-e '{"huffleraft_deployments": null, "huffleraft_witnesses": null, "huffleraft_options": null}'
check "a single deployment needs no list" exits_with 0 changed=1 play --limit one --check \
	-e '{"huffleraft_deployments": {"source": "/mnt/kv/nginx", "directory": "/srv/single"}}'
for wrong in "timeout: soon" "one_at_a_time: maybe" "check: [nginx, -t]"; do
	check "the role refuses $wrong" fails_with "may have check" play --limit one \
		-e "{huffleraft_deployments: [{source: /mnt/kv/nginx, directory: /srv/wrong, $wrong}]}"
done
echo "    checks: echo refused; false" >>"$LIST"
check "the role refuses a misspelt key" fails_with "may have check" play --limit one
sed -i s/checks/check/ "$LIST"
check "the role tries a changed check" fails_with "rejected.*refused" play --limit one
echo "    state: absent" >>"$LIST"
check "the role removes an absent deployment" play
check "the removed deployment leaves only its files" is "/srv/odd-name here/page.conf" \
	on 1 find /srv -type f
must "the configuration gets a mistake" publish 1 "two words"
check "a play fails while a change is rejected" fails_with "fatal: .one" play --limit one
check "the failed play shows the rejection" grep "rejected.*page.conf" "$WORK/play"

check "a host that the role has set up can uninstall" follow_docs 3 "Uninstall"
check "uninstalling leaves no file in /usr/local" is "" on 3 find /usr/local -type f
note_token token
check "no secret is logged without pipelining, even with -vvv" logs_no_secret

finish
