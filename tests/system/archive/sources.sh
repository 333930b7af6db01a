#!/bin/sh
#
# Checks that release.sh collects the LGPL sources in exactly the linked versions,
# or fails. It runs on a copy of the build system, with a mirror of stand-ins.

. "$(dirname "$0")/../../integration/lib/lib.sh"
. "$(dirname "$0")/archive_lib.sh"

RELEASE=$(cd "$(dirname "$0")/../../.." && pwd)/packaging/release.sh
ROOT=$WORK/release/work/amd64

copy_builder() {
	mkdir -p "$ROOT" "$WORK/upper" "$WORK/work" &&
		cp "$ARCHIVES"/work/*.done "$ROOT/.." &&
		mount -t overlay -o "lowerdir=$ARCHIVES/work/amd64" \
			-o "upperdir=$WORK/upper,workdir=$WORK/work" overlay "$ROOT" &&
		track_mount "$ROOT" && rm -rf "$ROOT"/result/*-lgpl-sources* &&
		mkdir "$ROOT/mirror" &&
		echo 'deb-src [trusted=yes] copy:/mirror ./' >"$ROOT/etc/apt/sources.list"
}

# linked PACKAGE...: prints the name and the version of each one's source.
linked() {
	chroot "$ROOT" dpkg-query --show -f '${source:Package} ${source:Version}\n' "$@"
}

# offer SUFFIX PACKAGE...: adds their sources to the mirror, with a suffix to each version.
offer() {
	suffix=$1
	shift
	linked "$@" | while read -r name version; do
		printf '%s\n' "Source: $name" "Binary: $name" "Version: $version$suffix" \
			>"$ROOT/mirror/${name}_$version$suffix.dsc"
	done
	chroot "$ROOT" sh -ec 'cd /mirror; dpkg-scansources . >Sources; apt-get -qq update'
}

release() {
	limit env BUILD="$WORK" "$RELEASE" amd64
}

collected() {
	tar -tf ./*-amd64-lgpl-sources.tar | sed -n 's,.*/\(.*\)_\(.*\)\.dsc$,\1 \2,p'
}

set -- libc6-dev libfuse3-dev libmicrohttpd-dev
must "the build system is copied" copy_builder
cd "$WORK/release" || exit
check "the mirror has newer versions" offer +1 "$@" libraft-dev
check "the mirror has the linked versions, except libraft's" offer '' "$@"
check "release.sh fails" exits_with 1 "Cannot get the source raft=" release
check "it leaves nothing to publish" is work ls
check "the mirror gets libraft's" offer '' libraft-dev
check "release.sh succeeds" release
check "it has collected the linked versions" is "$(linked "$@" libraft-dev | sort)" collected
check "with a checksum" exits_with 0 "lgpl-sources.tar: OK" sha256sum --check SHA256SUMS

finish
