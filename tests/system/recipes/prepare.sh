#!/usr/bin/env bash
#
# Creates DIR/recipes, a Debian 13 with systemd and the programs of the recipes, unless
# it exists. Its /packages has some of their packages, for dpkg. Needs root.
# Debian lacks OpenTofu, Terraform and Traefik. They come from conda-forge if micromamba
# is installed.
#
# Usage: prepare.sh DIR

set -euo pipefail

release=trixie
micromamba=$(command -v micromamba) || true
top=$(cd "$(dirname "$0")/../../.." && pwd)
. "$top/packaging/root_lib.sh"
mkdir -p "${1:?a directory}"
cd "$1"

make_recipes() {
	copy_base recipes
	inside recipes 'apt-get -qq update
		apt-get -qq install attr busybox-static certbot cron curl dnsmasq git nginx openssl \
			crun pebble podman procps bind9 bind9-host haproxy netcat-openbsd nftables openssh-server \
			libnss3-tools prometheus strace
		systemctl disable dnsmasq haproxy named prometheus ssh
		# Without this, packages neither start nor stop their services.
		apt-get -qq install systemd-sysv
		mkdir /packages
		cd /packages
		apt-get -qq download nginx nginx-common libnginx-mod-http-echo certbot dnsmasq caddy
		mkdir -p postfix/partial
		apt-get -qq install --download-only -o Dir::Cache::archives=/packages/postfix postfix'
	[ -n "$micromamba" ] || return 0
	rm -rf conda
	"$micromamba" create -qy -p "$PWD/conda" -c conda-forge opentofu terraform traefik
	install conda/bin/{terraform,tofu,traefik} recipes/usr/local/bin
	rm -r conda
}

step base "$release"
step recipes "$(sha256sum <"$top/tests/system/recipes/prepare.sh") $micromamba"
