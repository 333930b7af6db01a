#!/bin/sh
#
# Follows docs/recipes/certificate.md.

# shellcheck source=tests/integration/lib/lib.sh
. "$(dirname "$0")/../integration/lib/lib.sh"
# shellcheck source=tests/recipes/recipe_lib.sh
. "$(dirname "$0")/recipe_lib.sh"
# shellcheck source=tests/recipes/certificate_lib.sh
. "$(dirname "$0")/certificate_lib.sh"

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
