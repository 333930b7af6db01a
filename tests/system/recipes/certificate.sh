#!/bin/sh
#
# Follows docs/recipes/certificate.md, and frees two deployments that wait for each other.

. "$(dirname "$0")/../../integration/lib/lib.sh"
. "$(dirname "$0")/recipe_lib.sh"
. "$(dirname "$0")/certificate_lib.sh"

LIVE=/mnt/kv/letsencrypt/live

# move_site FROM TO: copies the certificate, and points nginx at the copy.
move_site() {
	on 1 cp -a "$LIVE/$1" "$LIVE/$2" && poll have_followed &&
		on 1 sed -i "s,live/$1,live/$2," /mnt/kv/nginx/conf.d/example.conf && poll have_followed
}

# Ignores a machine that is off.
have_followed() {
	is "$((2 * RUNNING))" run 1 'huffctl deploy status | grep -c " ok$"'
}

rejects_both() {
	is 2 run 1 'huffctl deploy status | grep -c "machine2 .*rejected.*cannot load certificate"'
}

must "three machines form a cluster" form_cluster
must "the machines share the configuration of nginx" share_nginx
must "the certificate authority starts" start_pebble

check "each machine deploys certbot's files, and renews under the lock" share_certbot
check "a certificate is issued through another machine's nginx" get_certificate
[ "$FAILED" = 0 ] || finish
check "another machine shows the certificate" follow_transcript "Get the certificate" 3
check "all machines serve the certificate" on_all serves_certificate 1
for top in /mnt/kv /etc; do
	check "an ordinary user cannot read the key in $top" fails_with "Permission denied" \
		on 2 setpriv --reuid 65534 cat "$top${ARCHIVE#/mnt/kv}/privkey1.pem"
done

must "the certificate becomes due" make_due
check "three renewals at the same time succeed" together on systemctl start certbot
check "only one of them has got a certificate" is 2 run 1 "ls $ARCHIVE/cert*.pem | wc -l"
check "all machines serve the renewed certificate" on_all serves_certificate 2
check "dpkg reinstalls certbot" run 2 'dpkg --install /packages/certbot*.deb'
check "certbot has edited no local copy" run 2 'huffctl deploy status >/tmp/status; ! grep locally /tmp/status'

must "another program takes a port of one machine's nginx" run 3 'systemd-run --unit squatter nc -lk 8081
	echo "server { listen 8081; }" >/etc/nginx/conf.d/local.conf'
must "certbot's files change" run 1 'echo changed >/mnt/kv/letsencrypt/note'
check "the certificate's deployment notices a refused reload" \
	fails_with "letsencrypt +machine3 .*reload failed.*already in use" on 1 huffctl deploy status
must "the port is given up" run 3 'systemctl stop squatter; rm /etc/nginx/conf.d/local.conf'
must "certbot's files change" on 1 rm /mnt/kv/letsencrypt/note
must "the deployments end" all_deployed

must "a machine shuts down" shut_down 2
RUNNING=2
must "the site moves to another certificate" move_site www.example.com new.example.com
must "the old certificate is deleted" on 1 rm -r "$LIVE/www.example.com"
must "the machine boots" boot_machine 2
RUNNING=3
must "its two deployments wait for each other" poll rejects_both
check "the way out of two rejections runs" follow_docs 2 "If both deployments are rejected"
check "both deployments are ok after that way out" all_deployed
check "nginx restarts after that way out" on 2 systemctl restart nginx
must "the site moves back" move_site new.example.com www.example.com

must "a renewal is left half done" on 1 ln -sf ../../archive/www.example.com/privkey1.pem \
	/mnt/kv/letsencrypt/live/www.example.com/privkey.pem
check "a key that does not fit the certificate is rejected" exits_with 1 mismatch on 3 huffctl deploy status

must "a machine stops sharing the configuration" follow_docs 2 "Stop sharing the configuration"
check "a machine stops sharing the certificate" follow_docs 2 "Stop sharing the certificate"
check "the way out keeps the renewed certificate" serves_certificate 2 2
must "that machine uninstalls huffleraft" run 2 'huffctl leave --yes; /archive/install.sh --uninstall'
check "the way out leaves no unit and no drop-in" is "" on 2 find /etc/systemd -name '*huffleraft*'
check "certbot's unit renews without huffleraft" run 2 'sed -i "1i force-renewal = true" /etc/letsencrypt/cli.ini
	systemctl start certbot'
ARCHIVE=/etc${ARCHIVE#/mnt/kv}
check "nginx serves the certificate that was renewed without huffleraft" serves_certificate 2 3

finish
