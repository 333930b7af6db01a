#!/bin/sh
#
# Follows docs/recipes/nginx.md, also with a module that only one machine has.
# A site that is enabled by a link into the source must be served after a boot without a quorum.

. "$(dirname "$0")/../../integration/lib/lib.sh"
. "$(dirname "$0")/recipe_lib.sh"

# answer I TEXT [DIRECTIVE]: edits the shared configuration on that machine.
answer() {
	echo "server { listen 8080; location / { ${3:-return 200} $2; } }" |
		write_file "$1" /mnt/kv/nginx/conf.d/hello.conf
}

# keeps_master I COMMAND...: expects nginx on that machine not to restart meanwhile.
keeps_master() {
	where=$1
	shift
	master=$(on "$where" cat /run/nginx.pid) && "$@" && is "$master" on "$where" cat /run/nginx.pid
}

restarts_with() {
	on "$1" systemctl restart nginx && serves "$1" 8080 "$2"
}

install_module() {
	run "$1" 'dpkg --install /packages/libnginx-mod-http-echo*.deb'
}

must "three machines form a cluster" form_cluster
must "nginx has a site" write_file 1 /etc/nginx/conf.d/old.conf <<'END'
server { listen 8079; return 200 existing; }
END

check "the configuration is copied into the mount" follow_docs 1 "Share the configuration"
check "Debian's link stays within the source" \
	is ../sites-available/default on 2 readlink /mnt/kv/nginx/sites-enabled/default
check "each machine deploys it" follow_transcript "Deploy it on each machine"
check "all machines serve the first one's existing site" on_all serves 8079 existing
check "the set-up can be repeated" follow_docs 2 "Deploy it on each machine"
check "an edit reaches another machine" follow_transcript "Change it"
check "all machines serve the edit" on_all serves 8080 hello
must "the configuration gets a typo" on 1 sed -i s/listen/lisen/ /mnt/kv/nginx/conf.d/hello.conf
check "the typo is reported" \
	fails_with 'rejected.*unknown directive "lisen" in /etc/nginx/conf.d/hello.conf:1' on 1 huffctl deploy status
check "nginx restarts without the typo" restarts_with 2 hello
must "an edit names a port in use" run 1 'echo "server { listen 8740; }" >/mnt/kv/nginx/conf.d/hello.conf'
check "a port in use is taken back" takes_back 1 "0.0.0.0:8740 failed .98: Address already in use"
check "all machines restart with the old configuration" on_all restarts_with hello

must "one machine installs a module" install_module 2
must "the configuration uses the module" answer 2 module echo
check "the machine with the module serves the edit" serves 2 8080 module
UNKNOWN='unknown directive "echo"'
for i in 1 2; do
	check "doctor on machine $i reports the missing module" exits_with 1 "$UNKNOWN" on "$i" huffctl doctor
done
check "the journal has the rejection as an error" poll exits_with 0 "$UNKNOWN" on 3 journalctl --priority err
check "a machine without the module can restart nginx" restarts_with 1 hello
must "all machines install the module" on_all install_module

check "nginx keeps running while its node restarts" keeps_master 1 on 1 systemctl restart huffleraft
must "the configuration changes" answer 2 restarted echo
check "a machine follows an edit after its node's restart" serves 1 8080 restarted
must "the other machines follow" all_deployed
must "two nodes stop" lose_quorum
check "nginx restarts while its node is stopped" restarts_with 2 restarted
check "nginx restarts without a quorum" restarts_with 1 restarted
check "nginx and the deployment leave a stopped node alone" \
	fails_with inactive on 2 systemctl is-active huffleraft
must "the two nodes return" regain_quorum
must "the configuration changes" answer 3 back echo
check "all machines follow an edit after an outage" on_all serves 8080 back

must "a site is enabled by a link into the source" run 1 'cd /mnt/kv/nginx
	echo "server { listen 8081; return 200 shop; }" >sites-available/shop
	ln -s /mnt/kv/nginx/sites-available/shop sites-enabled/'
check "all machines serve the linked site" on_all serves 8081 shop
must "the deployments end" all_deployed
must "the linked site gets a typo" on 1 sed -i s/listen/lisen/ /mnt/kv/nginx/sites-available/shop
must "the typo is rejected" fails_with "rejected.*lisen" on 1 huffctl deploy status
check "nginx restarts after a typo in the linked site" restarts_with 2 back
must "all machines shut down" together shut_down
must "one machine boots" boot_machine 2
check "a machine that boots without a quorum serves the linked site" serves 2 8081 shop
must "the other machines boot" eval 'boot_machine 1 && boot_machine 3 && poll has_three_voters'
must "the typo is corrected" on 1 sed -i s/lisen/listen/ /mnt/kv/nginx/sites-available/shop
must "the deployments end" all_deployed

must "a machine removes nginx and its module" run 2 'apt-get --yes remove --autoremove nginx'
check "another machine keeps its module after that removal" restarts_with 1 back
check "the machine without nginx stops sharing" follow_docs 2 "Stop sharing the configuration"
check "a machine with nginx stops sharing" follow_docs 3 "Stop sharing the configuration"
must "the configuration changes" answer 1 later
check "the status no longer waits for those machines" all_deployed
check "the way out keeps the edits until then, and gets no later one" restarts_with 3 back

finish
