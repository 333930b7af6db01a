# shellcheck shell=bash
# Creates clean Debian systems in the current directory, and runs commands in them.
# Needs root and debootstrap. Set $top and $release first.

# shellcheck source=tests/lib/apt_lib.sh
. "${top:?}/tests/lib/apt_lib.sh"

# The part of the tree that the programs and their manuals are made from.
SOURCES=(CHANGELOG.md LICENSE README.md cluster debian docs examples fs
	meson.build meson_options.txt packaging store)

# copy_sources DIR: keeps the files' times, so that a build can be incremental.
copy_sources() {
	rm -rf "$1"
	mkdir -p "$1"
	tar -C "$top" -c "${SOURCES[@]}" | tar -C "$1" -x
}

hash_sources() {
	(cd "$top" && find "${SOURCES[@]}" -type f -exec sha256sum {} +) |
		sort | sha256sum
}

# inside ROOT SCRIPT: runs a shell script in ROOT. Its mounts and processes end
# with it.
inside() {
	mkdir -p archives/partial
	unshare --mount --pid --fork --kill-child sh -ec '
		mount -t proc proc "$1/proc"
		mount --bind archives "$1/var/cache/apt/archives"
		exec chroot "$1" env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin \
			DEBIAN_FRONTEND=noninteractive DEB_BUILD_OPTIONS="$3" \
			http_proxy="${http_proxy:-}" sh -ec "$2"' \
		sh "$1" "$2" "${DEB_BUILD_OPTIONS:-}"
}

# step NAME INPUT [VARIANT]: runs make_NAME, unless it has succeeded for this
# variant with the same INPUT.
step() {
	local stamp=$1${3:+-$3}.done

	[ "$(cat "$stamp" 2>/dev/null)" != "$2" ] || return 0
	rm -f "$stamp"
	"make_$1"
	echo "$2" >"$stamp"
}

is_debian() {
	grep -qsx ID=debian /etc/os-release
}

# Prints the mirror from which base came.
base_mirror() {
	awk '$1 == "deb" { print $2; exit }' base/etc/apt/sources.list
}

# Creates base, a minimal system with systemd. On Debian it comes from this machine's
# mirror, and elsewhere from debootstrap's default.
make_base() {
	local mirror=

	if is_debian; then
		mirror=$(own_mirror) || echo "$0: using debootstrap's default mirror" >&2
	fi
	rm -rf --one-file-system base
	unshare --mount debootstrap --variant=minbase \
		--include=systemd,dbus,e2fsprogs "${release:?}" base ${mirror:+"$mirror"}
	rm -f base/var/cache/apt/archives/*.deb
	echo force-unsafe-io >base/etc/dpkg/dpkg.cfg.d/unsafe-io
	echo 'APT::Install-Recommends "false";' >base/etc/apt/apt.conf.d/minimal
	# Debian 12 has the required libraft in its backports only.
	[ "$release" = bookworm ] || return 0
	echo "deb $(base_mirror) bookworm-backports main" >>base/etc/apt/sources.list
	printf '%s\n' 'Package: libraft*:any' 'Pin: release n=bookworm-backports' \
		'Pin-Priority: 500' >base/etc/apt/preferences.d/libraft
}

copy_base() {
	rm -rf --one-file-system "$1"
	cp -a base "$1"
}
