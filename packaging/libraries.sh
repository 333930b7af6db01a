#!/bin/sh
#
# Installs the compiler and the static libraries for ARCH. release.sh runs this in
# a fresh Debian 14 that has the sources in /source.
#
# Usage: libraries.sh ARCH

set -eu

arch=${1:?an architecture}

# configure NAME OPTION...: enters and configures the source of a Debian package,
# in the installed version, which archive.sh lists as the linked one.
configure() {
	cd /usr/src
	apt-get -qq source "$1=$(dpkg-query --show -f '${source:Version}' "$1-dev:$arch")"
	cd "$1"-*/
	# Debian patches some Makefile.am, which must not start automake.
	find . -name Makefile.in -exec touch {} +
	shift
	./configure --quiet --prefix=/opt/static --disable-shared \
		--host="$(dpkg-architecture -a "$arch" -q DEB_HOST_GNU_TYPE)" \
		CFLAGS='-O2 -fhardened' "$@"
}

dpkg --add-architecture "$arch"
apt-get -qq update
apt-get -qq upgrade
apt-get -qq build-dep --host-architecture "$arch" /source
[ "$arch" = "$(dpkg --print-architecture)" ] ||
	apt-get -qq install "crossbuild-essential-$arch" "libc6-dev:$arch"

# Debian's build needs GnuTLS, which cannot be linked statically.
configure libmicrohttpd --disable-https --disable-bauth --disable-dauth \
	--disable-postprocessor --disable-httpupgrade --disable-curl --disable-doc \
	--disable-examples
make --silent -j "$(nproc)" install

# Debian's build brings in XML and 30 MB of Unicode tables, which tar does not need.
configure libarchive --disable-maintainer-mode --disable-bsdtar --disable-bsdcat \
	--disable-bsdcpio --disable-acl --without-iconv --without-xml2 --without-expat \
	--without-openssl --without-zlib --without-bz2lib --without-lz4 --without-zstd \
	--without-lzma --without-libb2
# huffctl asks for the locale C.UTF-8, whose files not every system has.
printf '%s\n' '#define HAVE_LOCALE_CHARSET 1' '#define locale_charset() "UTF-8"' >>config.h
# With that character set, it would normalise the names that huffctl imports.
sed -i 's/^\(#define SCONV_NORMALIZATION_C\)\s*(1<<6)/\1 0/' libarchive/archive_string.c
grep -q '^#define SCONV_NORMALIZATION_C 0' libarchive/archive_string.c
make --silent -j "$(nproc)" install
