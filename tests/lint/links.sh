#!/bin/sh
#
# Checks that huffctl links neither libuv, libraft nor libfuse, statically or
# dynamically, so that it works where a node cannot run. Also checks that the daemon
# links libstdc++ directly; meson.build says why.
#
# Usage: links.sh HUFFCTL HUFFLERAFT

set -eu

huffctl=$1
huffleraft=$2

# links PROGRAM: prints its dependencies and symbols from the three libraries.
links() {
	readelf -d "$1" | grep -oE 'NEEDED.*\[lib(uv|raft|fuse3)\..*'
	nm "$1" | grep -oE ' [TtU] (uv|raft|fuse)_.*'
}

found=$(links "$huffleraft") || true
for library in uv raft fuse; do
	# The search must find each library in the daemon, or it proves nothing.
	echo "$found" | grep -q "$library" || {
		echo "$0: $huffleraft does not seem to link $library" >&2
		exit 1
	}
done
if ldd "$huffleraft" | grep -qF libstdc++ && ! readelf -d "$huffleraft" | grep -qF libstdc++; then
	echo "$0: $huffleraft gets libstdc++ only through RocksDB" >&2
	exit 1
fi
! links "$huffctl"
