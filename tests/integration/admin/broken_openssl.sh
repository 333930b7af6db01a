#!/bin/sh
#
# Checks that an openssl.cnf which demands a missing provider gives an error, not a crash.

. "$(dirname "$0")/../lib/lib.sh"

need_fuse
ldd "$HUFFLERAFT" >/dev/null 2>&1 || skip_all "a static program ignores openssl.cnf"

printf '%s\n' 'openssl_conf = all' '[all]' 'providers = list' \
	'[list]' 'missing = module' '[module]' 'activate = 1' >"$WORK/providers"
printf '%s\n' 'openssl_conf = all' '[all]' 'alg_section = algorithms' \
	'[algorithms]' 'default_properties = fips=yes' >"$WORK/fips"
(umask 077 && head -c 32 /dev/urandom | base64 >"$WORK/token")

for config in providers fips; do
	NODE_PREFIX="env OPENSSL_CONF=$WORK/$config"
	check "$config: a node with a token names the cause" \
		refuses 1 "openssl.cnf" --bootstrap --cluster-token-file "$WORK/token"
done
check "without SHA-256, a node without a token is refused too" refuses 1 "openssl.cnf" --bootstrap

finish
