#!/bin/sh
#
# Watches and alters the traffic of two nodes with a relay: without credentials,
# with a token and with certificates. Nodes with wrong credentials must be
# refused with a reason.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/docs_lib.sh"
. "$(dirname "$0")/../lib/encryption_lib.sh"

need_fuse
umask 077
echo "a secret of this cluster" >"$WORK/token"
echo "a secret of another cluster" >"$WORK/wrong"

# The relay alters a byte of this write, which must arrive intact all the same.
survives_alteration() {
	clear_logs "$WORK"/n[12].log
	: >"$WORK/alter"
	replicates "$(seq -s , 2000)" >/dev/null && [ ! -e "$WORK/alter" ] &&
		grep -q 'connection-refused.*decryption failed' "$WORK"/n[12].log &&
		all_connected 1 2
}

# check_encrypted KIND: checks the running cluster.
check_encrypted() {
	check "no value is visible" is_hidden "a value behind a $1"
	check ".status.json names the $1" \
		json_is 1 .status.json "it['encryption'] == '$1'"
	check ".members shows the encryption" \
		poll json_is 1 .members "[m['encrypted'] for m in it] == [True] * 2"
	check "an altered byte ends the connection" survives_alteration
}

# is_rejected REASON OPTION...: node 1 cannot add a node with these options.
is_rejected() {
	reason=$1
	shift
	launch_node 3 "$@" && node_becomes 3 unjoined &&
		fails_with "Key was rejected by service" \
			limit mkdir "$WORK/m1/.join/$(address_of 3)" &&
		poll has_logged "connection-refused.*$reason" 1 && stop_node_of 3
}

# certified DIRECTORY NAME: prints the options for that certificate.
certified() {
	echo "--cert-file $1/$2.crt --key-file $1/$2.key" \
		"--trusted-ca-file $WORK/ca/ca.crt"
}

create_certificates() {
	for ca in ca other; do
		documented_in "$WORK/$ca" Certificates 1 &&
			documented_in "$WORK/$ca" Certificates 2 || return 1
	done
	# `openssl ca` is the only command that takes dates in the past.
	(cd "$WORK/ca" && : >index && echo 01 >serial &&
		printf '%s\n' '[ca]' default_ca=c '[c]' database=index serial=serial \
			new_certs_dir=. default_md=sha256 policy=p '[p]' \
			commonName=supplied >config &&
		cp node.key expired.key &&
		openssl req -new -key expired.key -subj /CN=expired -out request &&
		openssl ca -batch -config config -cert ca.crt -keyfile ca.key \
			-startdate 20200101000000Z -enddate 20200102000000Z \
			-notext -in request -out expired.crt)
}

# certify_for USAGE: issues USAGE.crt, which an intermediate CA has signed.
certify_for() (
	usage=$1
	set -- -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc
	cd "$WORK/ca" &&
		openssl req "$@" -CA ca.crt -CAkey ca.key -subj /CN=sub \
			-keyout sub.key -out sub.crt &&
		openssl req "$@" -CA sub.crt -CAkey sub.key -subj /CN=n3 \
			-keyout "$usage.key" -out "$usage.crt" \
			-addext "extendedKeyUsage=$usage" &&
		cat sub.crt >>"$usage.crt"
)

must "the relays start" start_relays 1 2
must "two nodes start without credentials" start_relayed 2
check "the relay sees their values" is_visible "a value in plain text"
check "they stop" stop_cluster

must "two nodes start with a token" \
	start_relayed 2 --cluster-token-file "$WORK/token"
check_encrypted token
check "the token is not visible" hides "a secret" "$WORK/token" "$WORK/traffic"
check "another token is rejected" is_rejected "tokens do not match" \
	--cluster-token-file "$WORK/wrong"
check "a node without a token is rejected" is_rejected "no token"
check "they stop" stop_cluster

check "certificates are created" create_certificates
# shellcheck disable=SC2046 # Lists of words.
{
	must "two nodes start with certificates" \
		start_relayed 2 $(certified "$WORK/ca" node)
	check_encrypted certificate
	check ".status.json has the expiry dates" json_is 1 .status.json \
		"time.time() < it['cert_expiry'] < it['ca_expiry']"
	check "another CA is rejected" is_rejected "not accepted: unable to" \
		$(certified "$WORK/other" node)
	check "an expired certificate is rejected" is_rejected "has expired" \
		$(certified "$WORK/ca" expired)
	check "its owner has warned" poll has_logged "certificate-invalid.*has expired" 3
	check "a certificate is issued for clients only" certify_for clientAuth
	check "it is rejected" is_rejected "unsuitable certificate purpose" \
		$(certified "$WORK/ca" clientAuth)
	check "its owner has warned" \
		grep "certificate-invalid.*clients and servers" "$WORK/n3.log"
	check "one is issued for both" certify_for serverAuth,clientAuth
	must "its intermediate CA leads to the root" \
		join_node 3 $(certified "$WORK/ca" serverAuth,clientAuth)
	check "the wrong key prevents the start" exits_with 2 "does not match" \
		limit "$HUFFLERAFT" -f --data-dir "$WORK/d4" \
		--listen "$(address_of 4)" $(certified "$WORK/ca" node) \
		--key-file "$WORK/other/node.key" "$WORK/mnt"
}
check "they stop" stop_cluster

finish
