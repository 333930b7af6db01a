#!/bin/sh
#
# Runs a command with prometheus and promtool in PATH. If they are missing, it
# unpacks Debian's packages into DIR: installing them would start a service.
#
# Usage: with_prometheus.sh DIR COMMAND [ARGUMENT...]

set -eu

. "$(dirname "$0")/apt_lib.sh"

dir=$(realpath "${1:?a directory}")
shift

unpack() (
	work=$(mktemp -d "$dir.XXXXXX")
	trap 'rm -rf "$work"' EXIT
	cd "$work"
	use_release "$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)"
	private_apt apt-get -qq download prometheus
	dpkg-deb -x prometheus_*.deb root
	if [ ! -e root/usr/bin/promtool ]; then # Since Debian 13.
		private_apt apt-get -qq download promtool
		dpkg-deb -x promtool_*.deb root
	fi
	rm -rf "$dir"
	mv root "$dir"
)

PATH=$PATH:$dir/usr/bin
if ! command -v prometheus >/dev/null || ! command -v promtool >/dev/null; then
	unpack >&2
fi
exec "$@"
