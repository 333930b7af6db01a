# shellcheck shell=bash
# Creates clean Debian systems in the current directory, and runs commands in them.
# Needs root and debootstrap. Set $top and $release first.

. "${top:?}/tests/lib/apt_lib.sh"

# The part of the tree that the programs and their manuals are made from.
SOURCES=(CHANGELOG.md CONTRIBUTING.md LICENSE README.md cluster debian docs examples
	fs meson.build meson_options.txt packaging store)
# shellcheck disable=SC2034 # The sourcing script reads it.
TEST_SOURCES=(.ci .clang-format .clang-tidy .github .shellcheckrc tests)

# copy_sources DIR [PATH...]: keeps the files' times, so that a build can be incremental.
copy_sources() {
	rm -rf "$1"
	mkdir -p "$1"
	tar -C "$top" -c "${SOURCES[@]}" "${@:2}" | tar -C "$1" -x
}

hash_sources() {
	(cd "$top" && find "${SOURCES[@]}" -type f -exec sha256sum {} +) |
		sort | sha256sum
}

# Fails in a plain container.
has_namespaces() {
	unshare --mount --pid --fork --mount-proc true 2>/dev/null
}

# inside ROOT SCRIPT [ARGUMENT...]: runs a shell script in ROOT. Its mounts and
# processes end with it. Without namespaces, it runs in a plain chroot without /proc.
inside() {
	local run=(chroot "$1" env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin
		DEBIAN_FRONTEND=noninteractive DEB_BUILD_OPTIONS="${DEB_BUILD_OPTIONS:-}"
		http_proxy="${http_proxy:-}" sh -ec "$2" sh "${@:3}")

	mkdir -p archives/partial
	if ! has_namespaces; then
		"${run[@]}"
		return
	fi
	unshare --mount --pid --fork --kill-child sh -ec '
		mount -t proc proc "$1/proc"
		mount --bind archives "$1/var/cache/apt/archives"
		shift
		exec "$@"' sh "$1" "${run[@]}"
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
# mirror if that has the release, and otherwise from debootstrap's default.
make_base() {
	local mirror='' options=() private=()

	if is_debian; then
		mirror=$(own_mirror "${release:?}") ||
			echo "$0: using debootstrap's default mirror" >&2
	fi
	if [[ $release = trixie || $release = forky ]]; then
		# Other distributions have an old keyring of Debian, or none. Their
		# debootstrap may create links such as /bin, and then fail to unpack
		# the same links from base-files.
		grep -v '^#' "$top/packaging/trixie.key" | base64 -d >trixie.gpg
		options=(--keyring="$PWD/trixie.gpg" --no-merged-usr)
	fi
	rm -rf --one-file-system base
	! has_namespaces || private=(unshare --mount)
	# All releases use the script "sid", but an old debootstrap lacks their names.
	"${private[@]}" debootstrap --variant=minbase "${options[@]}" \
		--include=systemd,dbus,e2fsprogs "$release" base "$mirror" sid
	rm -f base/var/cache/apt/archives/*.deb base/etc/unsupported-skip-usrmerge-conversion
	echo force-unsafe-io >base/etc/dpkg/dpkg.cfg.d/unsafe-io
	echo 'APT::Install-Recommends "false";' >base/etc/apt/apt.conf.d/minimal
}

copy_base() {
	rm -rf --one-file-system "$1"
	cp -a base "$1"
	# On Debian the mirror is this machine's, and so is the rule for how old it may be.
	! is_debian || apt-config dump Acquire::Check-Valid-Until >"$1/etc/apt/apt.conf.d/mirror"
}

# copy_base_for_tests DIR: for tests/lib/enter.sh, with FUSE and loop devices.
copy_base_for_tests() {
	local i

	copy_base "$1"
	# A new service would listen on this machine's network.
	printf '#!/bin/sh\nexit 101\n' >"$1/usr/sbin/policy-rc.d"
	chmod +x "$1/usr/sbin/policy-rc.d"
	echo "127.0.0.1 localhost $HOSTNAME" >"$1/etc/hosts"
	ln -sf ../proc/self/mounts "$1/etc/mtab"
	mknod -m 666 "$1/dev/fuse" c 10 229
	mknod -m 600 "$1/dev/loop-control" c 10 237
	for i in {0..255}; do
		mknod -m 600 "$1/dev/loop$i" b 7 "$i"
	done
}
