#!/bin/sh
#
# Downloads and unpacks the kernel of a Debian release, and builds an initramfs
# for it. Nothing is installed. A directory that is up to date is left alone.
#
# Usage: fetch.sh RELEASE DIR      RELEASE: bullseye, bookworm, trixie or updated
# Result: DIR/vmlinuz and DIR/initramfs
#
# The script takes the oldest kernel that the release still offers, because that
# one lacks the most fixes. Fixes also change behaviour, so `updated` is trixie's
# newest kernel, which is fetched again each day.
# KERNEL_PACKAGE names another package of the release.
# With ARM64_ROOT (see run.sh), the kernel is for arm64.

set -eu

release=${1:?a Debian release}
dir=${2:?a directory}
here=$(cd "$(dirname "$0")" && pwd)
. "$here/../../lib/apt_lib.sh"
MODULES="virtio_pci 9pnet_virtio 9p fuse loop ext4 crc32c_generic veth bridge nf_tables tcp_diag"
[ "$release" != bullseye ] || MODULES="$MODULES nft_counter" # Newer kernels have it in nf_tables.

recipe=$(cat "$0" "$here/init.sh" | sha256sum)
[ "$release" != updated ] || recipe="$recipe $(date +%F)"
[ "$(cat "$dir/recipe" 2>/dev/null)" != "$recipe" ] || exit 0
rm -rf "$dir"
mkdir -p "$dir/scratch/root"
cd "$dir/scratch"

APT_ARCH=amd64
[ -z "${ARM64_ROOT:-}" ] || APT_ARCH=arm64
if [ "$release" = updated ]; then
	use_release trixie
	add_security trixie
	line='$'
else
	use_release "$release"
	line=1
fi
package=${KERNEL_PACKAGE:-$(private_apt apt-cache pkgnames linux-image- |
	grep -E "^linux-image-[0-9][-+.0-9deb]*-$APT_ARCH\$" | sort -V | sed -n "${line}p")}
private_apt apt-get -qq download "${package:?$release offers no kernel}"
dpkg-deb -x ./*.deb package
version=${package#linux-image-}
mv "package/boot/vmlinuz-$version" ../vmlinuz

# Debian 13 keeps its modules below /usr, and compressed.
[ -d package/lib ] || ln -s usr/lib package/lib
depmod -b package "$version"
mkdir root/bin root/modules
cp "${ARM64_ROOT:-}/bin/busybox" root/bin/busybox
cp "$here/init.sh" root/init
# shellcheck disable=SC2086 # A list of words.
modprobe -d package -S "$version" -C /dev/null --show-depends -a $MODULES |
	awk '$1 == "insmod" && !seen[$2]++ { print $2 }' >modules
order=100
while read -r module; do
	order=$((order + 1))
	xz -dcf "$module" >"root/modules/$order.ko"
done <modules
(cd root && find . | busybox cpio -o -H newc) >initramfs
mv initramfs ..
cd ..
rm -rf scratch
echo "$recipe" >recipe
