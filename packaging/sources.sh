#!/bin/sh
#
# Packs the sources that the LGPL requires into /result, in the versions that the
# archive's notice names. release.sh runs this after archive.sh.

set -eu

cd /result
name=$(basename ./*.tar.gz .tar.gz)
notice=/result/$name/root/usr/local/share/doc/huffleraft/licenses/NOTICE.txt

mkdir -p "$name-lgpl-sources"
cd "$name-lgpl-sources"
for source in fuse3 glibc libmicrohttpd raft; do
	linked=$(grep "^$source=" "$notice")
	apt-get -qq -o APT::Sandbox::User=root source --download-only --only-source "$linked" || {
		echo "Cannot get the source $linked, so do not publish the archive." \
			"If the mirror has replaced it, delete release/work and build again." >&2
		exit 1
	}
done
cp /source/packaging/libraries.sh .
tar -C .. --sort=name -cf "../$name-lgpl-sources.tar" "$name-lgpl-sources"
