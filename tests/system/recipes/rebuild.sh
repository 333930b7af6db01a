#!/bin/sh
#
# Loses all machines of a site with nginx and Postfix. Three new ones get both services' files back
# from one backup, by the guide's restore and one huffctl deploy copy each.

. "$(dirname "$0")/../../integration/lib/lib.sh"
. "$(dirname "$0")/recipe_lib.sh"

set_up_site() {
	follow_docs 1 "Share the configuration" && follow_transcript "Deploy it on each machine" &&
		echo 'server { listen 8080; return 200 "saved"; }' | write_file 1 /mnt/kv/nginx/conf.d/site.conf &&
		echo "info@example.com root" | write_file 1 /mnt/kv/postfix/virtual &&
		on_all install_postfix && on_all add_service Postfix && all_deployed
}

restore() {
	write_file 1 /backup/kv.snap <"$WORK/kv.snap" &&
		line=$(on 1 huffctl init --yes --restore /backup/kv.snap 2>"$WORK/said1") &&
		run 2 "$line" 2>"$WORK/said2" && run 3 "$line" 2>"$WORK/said3" && poll has_three_voters
}

# names_lost I
names_lost() {
	grep "huffctl deploy copy" "$WORK/said$1" && grep "/etc/nginx, of machine$1" "$WORK/said$1"
}

copy() {
	run "$1" "$(documented "Restore a backup" 5) --yes"
}

must "three machines form a cluster" form_cluster
must "they share the files of nginx and Postfix" set_up_site
must "a backup leaves the site" eval 'on 2 huffctl snapshot save - >"$WORK/kv.snap"'
must "all machines are lost" on_all destroy_machine
must "three new machines have huffleraft and nginx" on_all install_build
must "they restore the backup" restore
check "init and join name deploy copy and the lost deployments" on_all names_lost
check "nothing is deployed by itself" exits_with 0 "No member has" on 1 huffctl deploy status

check "a copy fails for the service that is not installed" exits_with 1 "/etc/postfix/tables has failed" copy 3
check "that copy has set up the other service" serves 3 8080 saved
must "the machines get Postfix" on_all install_postfix
check "one copy on each machine succeeds" on_all copy
check "all deployments are ok" all_deployed
check "nginx serves the site on all machines" on_all serves 8080 saved
must "Postfix is told of the table" on_all follow_docs Postfix 2
check "Postfix has the table on all machines" on_all answers_recipient info 250
must "the site is edited" on 2 sed -i s/saved/edited/ /mnt/kv/nginx/conf.d/site.conf
check "an edit reaches all new machines" on_all serves 8080 edited

BEFORE=$(main_pid huffleraft-deploy@etc-nginx)
check "a repeated copy succeeds" exits_with 0 "already deployed" copy 1
check "a repeated copy restarts nothing" is "$BEFORE" main_pid huffleraft-deploy@etc-nginx

finish
