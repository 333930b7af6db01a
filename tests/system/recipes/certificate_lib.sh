# shellcheck shell=sh
# The certificate recipe, with pebble on machine 3 as the authority; source after recipe_lib.sh.

ARCHIVE=/mnt/kv/letsencrypt/archive/www.example.com

start_pebble() {
	start_authority && printf '%s\n' "server = https://10.0.0.3:14000/dir" "no-verify-ssl = true" \
		>>"$WORK/root1/etc/letsencrypt/cli.ini"
}

share_nginx() {
	follow_docs 1 "Share the configuration" && follow_transcript "Deploy it on each machine"
}

# Replaces the certificate with one that expires tomorrow.
make_due() {
	on 1 openssl req -x509 -key "$ARCHIVE/privkey1.pem" -subj /CN=www.example.com \
		-addext subjectAltName=DNS:www.example.com -out "$ARCHIVE/cert1.pem" \
		-not_before "$(date -ud '89 days ago' +%Y%m%d%H%M%SZ)" \
		-not_after "$(date -ud tomorrow +%Y%m%d%H%M%SZ)"
}

# serves_certificate I N: waits until that machine serves the Nth certificate.
serves_certificate() {
	serial=$(on "$1" openssl x509 -noout -serial -in "$ARCHIVE/cert$2.pem") &&
		poll is "$serial" on "$1" sh -c \
			'openssl s_client -connect localhost:443 </dev/null 2>&1 | openssl x509 -noout -serial'
}

stop_timer() {
	on "$1" systemctl disable --now certbot.timer && poll run "$1" '! pgrep -f "[c]ertbot -q"'
}

share_certbot() {
	follow_docs 1 "Share certbot's files" && follow_docs 1 "Share certbot's files" 2 &&
		follow_transcript "Renew under a lock" &&
		on_all follow_docs "Renew under a lock" 2 && on_all stop_timer
}

get_certificate() {
	follow_docs 1 "Get the certificate" && follow_docs 1 "Get the certificate" 2
}
