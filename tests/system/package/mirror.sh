#!/bin/sh
#
# Sets up a follower under a real systemd and sshd, with the commands of the guide.

. "$(dirname "$0")/../../integration/lib/lib.sh"
. "$(dirname "$0")/machine_lib.sh"

# run I SCRIPT
run() {
	on "$1" sh -ec "$2"
}

check "two machines boot" eval 'create_machine 1 && create_machine 2'
check "one is a member" run 1 'huffctl init; systemctl start ssh
	mkdir /mnt/kv/web; echo one >/mnt/kv/web/page'
printf '%s\n' '[Service]' 'ExecStart=sleep infinity' 'ExecReload=cp /srv/web/current/page /' |
	write_file 2 /etc/systemd/system/nginx.service
check "the other has a key and a service" run 2 'systemctl start nginx
	echo 10.0.0.1 one two three >>/etc/hosts
	ssh-keygen -t ed25519 -N "" -f /root/.ssh/id_ed25519'
documented "Set up a mirror" | sed "s,ssh-ed25519.*,$(run 2 'cat /root/.ssh/*.pub')," |
	write_file 1 /root/.ssh/authorized_keys
check "the key gives no shell" exits_with 2 "only serves" \
	on 2 ssh -n -o StrictHostKeyChecking=accept-new root@one

check "the documented unit starts" follow_docs 2 "Run the mirror as a service"
check "the service gets the file" poll is one on 2 cat /page
run 1 'echo two >/mnt/kv/web/page'
check "the service gets the file's change" poll is two on 2 cat /page
check "the documented check passes" follow_docs 2 "Monitor a mirror"
check "the member's node restarts" run 1 'systemctl restart huffleraft
	echo three >/mnt/kv/web/page'
check "the follower continues" poll is three on 2 cat /page
check "the package is removed" run 2 'apt-get --yes remove huffleraft'
check "the follower has stopped" fails_with inactive \
	on 2 systemctl is-active huffleraft-mirror@web
check "the copy remains" is three on 2 cat /srv/web/current/page
check "the machines shut down" eval 'shut_down 1 && shut_down 2'

finish
