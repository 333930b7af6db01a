#!/bin/sh
#
# Renews a node's credentials with unusable files. The good ones must stay in
# use, and the node must report the files while they are there, but stay ready.
#
# Usage: renewal.sh [all]
#
# Without "all" it tries only one kind of file, and waits for no date.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/metrics_lib.sh"

need_fuse
umask 077
CA=$WORK/ca ETC=$WORK/etc
BOTH=serverAuth,clientAuth
mkdir "$CA" "$ETC"
: >"$CA/index"
echo 01 >"$CA/serial"
printf '%s\n' '[ca]' default_ca=c '[c]' "database=$CA/index" \
	"serial=$CA/serial" "new_certs_dir=$CA" default_md=sha256 policy=p \
	unique_subject=no copy_extensions=copy '[p]' commonName=supplied >"$CA/config"

# issue NAME ISSUER EXTENSION FROM UNTIL: writes NAME.key and NAME.crt. The
# times are as for date(1).
issue() (
	cd "$CA" && openssl req -new -newkey ec -noenc -subj "/CN=$1" \
		-pkeyopt "ec_paramgen_curve:${CURVE:-P-256}" -addext "$3" \
		-keyout "$1.key" -out request || exit
	signer="-cert $2.crt"
	[ "$1" != "$2" ] || signer=-selfsign
	# shellcheck disable=SC2086 # A list of words.
	openssl ca -batch -config config $signer -keyfile "$2.key" -notext \
		-startdate "$(date -u -d "$4" +%Y%m%d%H%M%SZ)" \
		-enddate "$(date -u -d "$5" +%Y%m%d%H%M%SZ)" -in request -out "$1.crt"
)
# issue_ca NAME ISSUER [UNTIL], issue_node NAME ISSUER USAGE [FROM UNTIL]
issue_ca() {
	issue "$1" "$2" basicConstraints=CA:TRUE "-9 days" "${3:-900 days}"
}
issue_node() {
	issue "$1" "$2" "extendedKeyUsage=$3" "${4:--1 day}" "${5:-200 days}"
}

# install_node NAME: gives node 1 that certificate and key.
install_node() {
	cp "$CA/$1.crt" "$ETC/node.crt" && cp "$CA/$1.key" "$ETC/node.key"
}
renew() {
	issue_node new "$@" && install_node new
}
install_good() {
	install_node good && cat "$CA/retired.crt" "$CA/ca.crt" >"$ETC/ca.crt" &&
		echo "a token that only node 1 has" >"$ETC/token"
}
create_files() {
	issue_ca ca ca && issue_ca retired retired "-1 day" &&
		issue_node good ca "$BOTH" "-1 day" "100 days" && install_good
}

launch_first() {
	launch_node 1 --bootstrap --cluster-token-file "$ETC/token" \
		--cert-file "$ETC/node.crt" --key-file "$ETC/node.key" \
		--trusted-ca-file "$ETC/ca.crt"
}
launch_second() {
	launch_node 2 --join "$(address_of 1)" --cert-file "$CA/good.crt" \
		--key-file "$CA/good.key" --trusted-ca-file "$CA/ca.crt"
}

reports() {
	poll limit grep "$1" "$WORK/m1/.health"
}

# expires_with CERT NAME: expects the metric to show the date in NAME.crt.
expires_with() {
	end=$(openssl x509 -noout -enddate -in "$CA/$2.crt") &&
		metric_is 1 "peer_cert_expiry_seconds{cert=\"$1\"}" \
			"== $(date -d "${end#*=}" +%s)"
}

# is_kept REASON COMMAND...: expects the command's files to be left unused.
is_kept() {
	reason=$1
	shift
	"$@" && reports "^credentials-kept: .*$reason" &&
		poll grep "credentials-kept.*$reason" "$WORK/n1.log" &&
		expires_with node good && poll answers 1 /readyz "ok 200"
}
is_repaired() {
	install_good && reports '^ok$'
}
# check_kept WHAT REASON COMMAND...
check_kept() {
	what=$1
	shift
	check "$what is not used" is_kept "$@"
	check "the report ends with the repair" is_repaired
}

must "certificates are created" create_files
launch_first
must "a node starts" node_becomes 1 leader
check "an expired CA that it does not need is ignored" expires_with ca ca
check "a certificate for servers only is not used" \
	is_kept "clients and servers" renew ca serverAuth
check "the metrics report it" \
	metric_is 1 'server_problem{problem="credentials-kept"}' "== 1"
check "doctor reports it" exits_with 1 "credentials-kept: certificate file" \
	limit "$HUFFCTL" doctor --mount "$WORK/m1"
launch_second
check "another node can still connect" all_connected 1 2
check "the report ends with the repair" is_repaired

if [ "${1:-}" != all ]; then
	check "the nodes stop" stop_cluster
	finish
fi

renew_with_odd_curve() (
	CURVE=secp256k1 renew ca "$BOTH"
)
check "another CA is created" issue_ca other other
check "an intermediate CA is created" issue_ca sub ca
check_kept "one for clients only" "clients and servers" renew ca clientAuth
check_kept "one of another CA" "local issuer" renew other "$BOTH"
check_kept "one without its intermediate CA" "local issuer" renew sub "$BOTH"
check_kept "an expired one" "has expired" renew ca "$BOTH" "-2 days" "-1 day"
check_kept "one that TLS 1.3 cannot use" "" renew_with_odd_curve
check_kept "a wrong key" "does not match" cp "$CA/ca.key" "$ETC/node.key"
check_kept "a wrong CA" "local issuer" cp "$CA/other.crt" "$ETC/ca.crt"
check_kept "half a file" "whole certificates" truncate -s 300 "$ETC/node.crt"
check_kept "a removed file" "No such file" rm "$ETC/node.key"
check_kept "a short token" "16 to 4096" truncate -s 5 "$ETC/token"
check "the connection has survived" not grep peer-lost "$WORK/n1.log"

check "one that is not valid yet is not used" \
	is_kept "not yet valid" renew ca "$BOTH" "8 seconds" "16 seconds"
check "it is used once it is valid" poll expires_with node new
check "its expiry is reported" reports "^certificate-invalid: .*has expired"
check "the report ends with a renewal" is_repaired
check "the nodes connect again" all_connected 1 2

check "the second node is removed" limit rmdir "$WORK/m1/.join/$(address_of 2)"
check "the nodes stop" stop_cluster
check "an unusable certificate is installed" renew ca serverAuth
launch_first
check "a node starts with it" node_becomes 1 leader
check "the node reports its unusable certificate" reports "^certificate-invalid: .*clients and servers"
mark_log
echo "the next token of node 1" >"$ETC/token"
has_loaded() {
	new_log | grep credentials-loaded
}
check "it still takes a new token" poll has_loaded
check "the report ends with a renewal" is_repaired
check "it stops" stop_cluster

finish
