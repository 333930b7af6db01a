#!/bin/sh
#
# Gives the two deployments of nginx 20 good edits at varied moments, while nginx is also
# restarted by hand. All machines must end with the last edits, without a repair.
#
# Usage: good_edits.sh [SEED]

. "$(dirname "$0")/../../integration/lib/lib.sh"
. "$(dirname "$0")/recipe_lib.sh"
. "$(dirname "$0")/certificate_lib.sh"

SEED=${1:-$(date +%s)}
echo "# seed $SEED"
WAIT_LIMIT=$((WAIT_LIMIT + 120)) # An edit that a restart has spoiled is retried after a minute.

# Both deployments have a site, which answers with the number of its edit.
edit() {
	case $1 in
	nginx) port=8081 file=/mnt/kv/nginx/conf.d/site.conf ;;
	letsencrypt) port=8082 file=/mnt/kv/letsencrypt/site.conf ;;
	esac
	echo "server { listen $port; return 200 $2; }" | write_file "$(($2 % 3 + 1))" "$file"
}

restart() {
	run "$1" 'systemctl reset-failed nginx; systemctl restart nginx'
}

pauses() {
	awk -v seed="$SEED" 'BEGIN { srand(seed); for (i = 0; i < 18; i++) print rand() * 5 }'
}

edit_at_random() {
	number=0
	for pause in $(pauses); do
		number=$((number + 1))
		case $((number % 2)) in
		1) edit nginx "$number" ;;
		0) edit letsencrypt "$number" ;;
		esac && sleep "$pause" || return 1
		[ "$((number % 4))" != 0 ] || restart "$((number % 3 + 1))" || return 1
	done
}

# restart_in_reload I: restarts nginx while that machine tries the edit 19, for ten seconds at most.
restart_in_reload() {
	poll on "$1" grep -w 19 /etc/nginx/conf.d/site.conf && run "$1" 'for _ in $(seq 20); do
		grep -w 19 /etc/nginx/conf.d/site.conf || break
		systemctl reset-failed nginx; systemctl restart nginx; sleep 0.5
	done'
}

# Unlike a reload, a restart by one deployment disturbs the other.
deploy_with_restarts() {
	for name in nginx letsencrypt; do
		on "$1" huffctl deploy add --yes "/mnt/kv/$name" "/etc/$name" --check 'nginx -t -q' \
			--service nginx --reload 'systemctl restart nginx' || return 1
	done
}

must "three machines form a cluster" form_cluster
must "the machines share the configuration of nginx" share_nginx
must "the machines share certbot's files" share_certbot
must "one machine restarts nginx for each edit, and takes no turns" deploy_with_restarts 3
must "nginx reads both deployments" \
	run 1 'echo "include /etc/letsencrypt/*.conf;" >/mnt/kv/nginx/conf.d/include.conf'
must "the deployments end" all_deployed

must "18 edits are made, and nginx is restarted between them" edit_at_random
must "both deployments change 1.5 s apart" eval 'edit nginx 19 && sleep 1.5 && edit letsencrypt 20'
must "one machine restarts nginx during its reload" restart_in_reload 2
check "all machines serve the last edit of the configuration" on_all serves 8081 19
check "all machines serve the last edit of the certificates" on_all serves 8082 20
check "all deployments are ok after the good edits" all_deployed
on_all on journalctl -o cat -u 'huffleraft-deploy@*' | grep -E 'taken back|reload failed' | sed 's/^/# /'

finish
