#!/usr/bin/env bash
#
# Unpacks the arm64 packages of this machine's Debian release into DIR/root, and
# cross-builds everything against them in DIR/build. No package's scripts run.
# The compiler is Clang 22, because Debian 12 and 13 have no GCC 16 for arm64.
#
# Usage: prepare.sh DIR

set -euo pipefail

top=$(cd "$(dirname "$0")/../../.." && pwd)
. "$top/packaging/root_lib.sh"
recipe=$(sha256sum <"$0")
mkdir -p "${1:?a directory}"
cd "$1"
release=$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)
APT_ARCH=arm64
PACKAGES=(
	libarchive-dev libcmocka-dev libfuse3-dev libjansson-dev libmicrohttpd-dev
	librocksdb-dev libssl-dev libuv1-dev libxxhash-dev uthash-dev
	gcc libc6-dev # For the start files and libgcc.
	'?essential' attr busybox-static fuse3 iproute2 mawk mount procps python3
)

download() {
	local raft=libraft-dev

	use_release "$release"
	if [ "$release" = bookworm ]; then
		sed -i 'p; s/ bookworm / bookworm-backports /' sources.list
		private_apt apt-get -qq update
		raft+=/bookworm-backports
	fi
	private_apt apt-get -qq install --download-only --no-install-recommends "${PACKAGES[@]}" "$raft"
}

make_root() {
	local file

	rm -rf --one-file-system archives build root
	download
	mkdir -p root/usr/{bin,lib,sbin}
	ln -s usr/{bin,lib,sbin} root
	for file in archives/*.deb; do
		dpkg-deb --fsys-tarfile "$file" | tar -x -C root --keep-directory-symlink
	done
	# An absolute link would lead the linker to this machine's files.
	find root/usr/lib -name '*.so' -lname '/*' | while read -r file; do
		ln -sfr "root$(readlink "$file")" "$file"
	done
	ln -s mawk root/usr/bin/awk
	cp root/usr/share/base-passwd/passwd.master root/etc/passwd
	cp root/usr/share/base-passwd/group.master root/etc/group
	echo 127.0.0.1 localhost >root/etc/hosts
	# The guest cannot save bytecode, which is the same on all architectures.
	/usr/bin/python3 -m compileall -qq root/usr/lib/python3.* || true
	cat >cross.ini <<-END
		[binaries]
		c = ['clang-22', '--target=aarch64-linux-gnu', '--sysroot=$PWD/root']
		ar = 'aarch64-linux-gnu-ar'
		objcopy = 'aarch64-linux-gnu-objcopy'
		strip = 'aarch64-linux-gnu-strip'
		pkgconfig = 'pkg-config'
		exe_wrapper = ['qemu-aarch64-static', '-cpu', 'cortex-a72', '-L', '$PWD/root']

		[properties]
		sys_root = '$PWD/root'
		pkg_config_libdir = '$PWD/root/usr/lib/aarch64-linux-gnu/pkgconfig'

		[host_machine]
		system = 'linux'
		cpu_family = 'aarch64'
		cpu = 'aarch64'
		endian = 'little'
	END
}

exec 9>lock
flock 9
step root "$release $recipe"
STRICT_TESTS=true "$top/tests/lib/configure.sh" build --cross-file cross.ini -Ddebug=false
meson compile -C build
