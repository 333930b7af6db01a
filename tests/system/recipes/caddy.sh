#!/bin/sh
#
# Follows docs/recipes/caddy.md, with pebble as the authority.

. "$(dirname "$0")/../../integration/lib/lib.sh"
. "$(dirname "$0")/recipe_lib.sh"

# Trusts pebble's API, and the certificates that it issues.
trust_authority() {
	write_file "$1" /usr/local/share/ca-certificates/api.crt <"$WORK/root3/root/cert.pem" &&
		run "$1" 'curl -fsk -o /usr/local/share/ca-certificates/root.crt https://10.0.0.3:15000/roots/0
			update-ca-certificates'
}

install_caddy() {
	run "$1" 'systemctl mask caddy; dpkg -i /packages/caddy_*.deb' &&
		documented "Configure Caddy" | sed '1a acme_ca https://10.0.0.3:14000/dir' |
		write_file "$1" /etc/caddy/Caddyfile
}

# request I NAME [OPTION...]: asks that machine's Caddy.
request() {
	machine=$1
	name=$2
	shift 2
	on "$machine" curl -sS --resolve "$name:443:127.0.0.1" "$@" "https://$name"
}

# serves_site I NAME
serves_site() {
	poll is hello request "$1" "$2"
}

# add_site I NAME
add_site() {
	printf '%s\n' "$2 {" 'respond "hello"' '}' >>"$WORK/root$1/etc/caddy/Caddyfile" &&
		on "$1" systemctl reload caddy
}

issued() {
	run 3 'journalctl --unit pebble | grep -c "Issued certificate"'
}

# signal_authority SIGNAL
signal_authority() {
	on 3 systemctl kill --signal "$1" pebble
}

# begin_order NAME: machine 1 takes the lock for that name and waits for the authority. Machine 2
# waits for the lock.
begin_order() {
	signal_authority STOP && add_site 1 "$1" &&
		poll run 2 "ls /mnt/kv/caddy/locks | grep $1" && add_site 2 "$1"
}

must "three machines form a cluster" form_cluster
must "nginx gives up port 80" on_all on systemctl disable --now nginx
must "the authority starts" start_authority second.example.com third.example.com
must "each machine trusts the authority" on_all trust_authority

check "each machine gives Caddy a directory" on_all follow_docs "Give Caddy a directory"
must "each machine installs Caddy" on_all install_caddy
check "Caddy has not started with its default configuration" exits_with 7 connect on 1 curl -sS localhost:2019/config/
must "the authority pauses, so that all machines want the certificate at once" signal_authority STOP
check "each machine starts Caddy" together follow_docs "Configure Caddy" 2
must "the authority continues" signal_authority CONT
check "each machine serves the site with a valid certificate" follow_transcript "Configure Caddy" 3
check "the authority has issued one certificate" is 1 issued
check "Caddy does not run as root" is_unprivileged caddy
must "the keys are in the mount" run 1 'grep -rl "PRIVATE KEY" /mnt/kv/caddy'
check "another account cannot list the keys" fails_with "Permission denied" on 1 runuser -u nobody ls /mnt/kv/caddy
check "Caddy's API has no port" exits_with 7 connect on 1 curl -sS localhost:2019/config/
must "the API has its socket" on 1 test -S /var/lib/caddy/admin.sock
check "another account cannot use the API's socket" exits_with 7 connect \
	on 1 runuser -u nobody -- curl -sS --unix-socket /var/lib/caddy/admin.sock localhost/config/

must "the first block is pasted again" paste_block 1 "Give Caddy a directory"
must "the account has another ID on one machine" run 3 'sed -i s/^caddy:x:4110/caddy:x:4999/ /etc/passwd'
must "that machine refuses the first block" not paste_block 3 "Give Caddy a directory"
check "the directory keeps its owner and mode after further pastes" is "4110 700" on 1 stat -c '%u %a' /mnt/kv/caddy
must "the account gets its ID back" run 3 'sed -i s/^caddy:x:4999/caddy:x:4110/ /etc/passwd'

FIRST=$(main_pid caddy)
must "a node stops" on 1 systemctl stop huffleraft
check "Caddy's reload fails while its node is stopped" fails on 1 systemctl reload caddy
check "Caddy keeps serving after that reload" is hello request 1 www.example.com
must "the node starts" eval 'on 1 systemctl start huffleraft && poll has_three_voters'
must "that machine begins an order" begin_order second.example.com
must "the authority continues" signal_authority CONT
check "Caddy gets a certificate after its node's restart, and another machine answers the challenge" \
	serves_site 1 second.example.com
must "two nodes stop" lose_quorum
must "reads fail" poll is_unavailable on 1 ls /mnt/kv/caddy
check "Caddy's reload fails without a quorum" fails on 1 systemctl reload caddy
check "Caddy keeps serving without a quorum" is hello request 1 www.example.com
check "Caddy has kept running" is_same "$FIRST" main_pid caddy
must "the nodes start" regain_quorum

must "a machine begins an order" begin_order third.example.com
must "that machine dies" end_machine 1 KILL
must "the authority continues" signal_authority CONT
check "another machine takes the order of a dead one over" serves_site 2 third.example.com
must "the dead machine boots" boot_machine 1
check "the machine that died serves the new certificate" serves_site 1 third.example.com
check "the authority has issued one certificate for each name" is 3 issued

must "one machine boots early after a power cut" boot_alone
check "Caddy does not start without a quorum" poll has_failed_to_start caddy
must "the other machines boot" boot_others
check "Caddy starts once the quorum is back" serves_site 1 www.example.com
must "reads are allowed without a quorum" on 1 huffctl config set without-quorum read-only
must "one machine boots alone" boot_alone
check "with read-only, Caddy starts without a quorum" serves_site 1 www.example.com
must "the other machines boot" boot_others

check "a machine stops sharing the certificates" follow_docs 1 "Stop sharing Caddy's certificates"
check "the copy belongs to Caddy alone" is "caddy 700" on 1 stat -c '%U %a' /srv/caddy
must "the copy and the mount differ" run 1 'echo local >/srv/caddy/note; echo shared >/mnt/kv/caddy/note'
must "a second paste is refused" not paste_block 1 "Stop sharing Caddy's certificates"
check "a second paste keeps the local files" is local on 1 cat /srv/caddy/note
must "that machine uninstalls huffleraft" on 1 /archive/install.sh --uninstall
must "that machine reboots" eval 'shut_down 1 && boot_machine 1'
check "Caddy serves its certificate without huffleraft and without the authority" serves_site 1 www.example.com

finish
