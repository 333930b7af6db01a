# shellcheck shell=sh
# Helpers for the tests of the release archives; source after lib.sh.

ARCHIVES=${BUILD:?run this test with tests/system/archive/run.sh}/release

# unpack ARCH DIR: verifies the archive's checksum, and unpacks it as DIR.
unpack() {
	(cd "$ARCHIVES" && grep -F -- "-linux-$1.tar.gz" SHA256SUMS | sha256sum --check) &&
		mkdir -p "$2" &&
		tar -C "$2" --strip-components 1 -xf "$ARCHIVES"/huffleraft-*-linux-"$1".tar.gz
}

# use_archive ARCH: makes the functions of lib.sh run the archive's programs.
# shellcheck disable=SC2034 # lib.sh and the tests use them.
use_archive() {
	HUFFLERAFT=$WORK/$1/root/usr/local/bin/huffleraft
	HUFFCTL=$WORK/$1/root/usr/local/bin/huffctl
	[ -d "$WORK/$1" ] || unpack "$1" "$WORK/$1"
}

# has_notices ROOT: expects the version and the licence of the main libraries.
has_notices() (
	cd "$1/usr/local/share/doc/huffleraft/licenses" || exit
	for source in fuse3 glibc jansson libarchive libmicrohttpd libuv1 openssl raft \
		rocksdb snappy uthash xxhash zlib; do
		grep "^$source=[0-9]" NOTICE.txt && grep -qi copyright "$source.txt" || exit
	done
	test -s common-licenses/LGPL-2.1
)

# new_token FILE
new_token() {
	(umask 077 && head -c 32 /dev/urandom | base64 >"$1")
}

# start_dns LISTEN [NAME,ADDRESS...]: starts a name server that knows only these.
start_dns() {
	listen=$1
	shift
	for record; do
		shift
		set -- "$@" "--host-record=$record"
	done
	dnsmasq --no-daemon --conf-file=/dev/null --no-resolv --no-hosts --local=/#/ \
		--listen-address "$listen" --bind-interfaces "$@" >"$WORK/dns.log" 2>&1 &
	track_pid "$!"
	poll grep -q started "$WORK/dns.log"
}

# has_voters MOUNTPOINT N: succeeds if the node is healthy and reaches N voters.
has_voters() {
	limit grep -sx "quorum: yes, $2 of $2 voters reachable" "$1/.status" &&
		limit grep -x ok "$1/.health"
}

# install_on I: boots a Debian without huffleraft or FUSE, and follows the guide.
install_on() {
	create_machine "$1" base && cp "$ARCHIVES"/*-amd64.tar.gz "$WORK/root$1/root" &&
		follow_docs "$1" "Install the archive"
}
