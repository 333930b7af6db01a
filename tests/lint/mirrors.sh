#!/bin/sh
#
# Tests how tests/lib/apt_lib.sh chooses a mirror, with the real apt and a server of
# its own. The mirror "old" has only Debian 12, and "new" also Debian 13.

. "$(dirname "$0")/lib.sh"
. tests/lib/apt_lib.sh

need_linter apt-get
work=$(mktemp -d)
trap 'kill "$server"; rm -rf "$work"' EXIT
cd "$work"
python3 -u -m http.server --bind 127.0.0.1 0 >served 2>/dev/null &
server=$!

for release in old/dists/bookworm new/dists/bookworm new/dists/trixie; do
	mkdir -p "$release/main/binary-amd64"
	echo 'Package: a' >"$release/main/binary-amd64/Packages"
	printf 'Label: Debian\nCodename: %s\nDate: %s\nSHA256:\n %s 11 main/binary-amd64/Packages\n' \
		"${release##*/}" "$(date -Ru -d 2024-01-01)" \
		"$(echo 'Package: a' | sha256sum | cut -c -64)" >"$release/Release"
done
mkdir -p etc/apt/apt.conf.d etc/apt/sources.list.d var/lib/apt/lists/partial var/cache/apt
echo "Dir \"$work\"; Dir::State::Status \"/dev/null\"; APT::Sandbox::User \"$(id -un)\";
	Acquire::http::Proxy \"DIRECT\";" >apt.conf
export APT_CONFIG="$work/apt.conf"
timeout 120 sh -c 'until grep -qs http:// served; do sleep 0.1; done'
url=$(grep -o 'http://[0-9.:]*' served)

# expect SOURCE RELEASE [MIRROR]: without MIRROR, none may be found.
expect() {
	echo "deb [trusted=yes arch=amd64] $1 bookworm main" >etc/apt/sources.list
	apt-get -qq update
	found=$(own_mirror "$2") || found=none
	[ "${found%/}" = "${3:-none}" ] || fail "$2 from $1: '$found', not '${3:-none}'"
}

expect "$url/new" trixie "$url/new"
expect "$url/old" bookworm "$url/old"
expect "$url/old" trixie
printf '# As on the cloud images.\n%s\tpriority:1\n%s\n' "$url/old" "$url/new" >list
expect "mirror+file:$work/list" bookworm "$url/old"
expect "mirror+file:$work/list" trixie "$url/new"
expect "file:$work/new" trixie # A new system cannot read this machine's files.
exit "$failed"
