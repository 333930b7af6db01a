#!/bin/sh
#
# Checks that nodes with the RocksDB of Debian 12 and of Debian 13 can install
# each other's snapshots.
#
# RocksDB's C interface is the same in both versions, so this machine's daemon
# runs with the loader and the libraries of Debian 13, unpacked in $TRIXIE_ROOT.

# The download needs the network, which the test itself does not have.
if [ "${1:-}" != isolated ]; then
	[ -d "${TRIXIE_ROOT:?}" ] ||
		"$(dirname "$0")/../../compat/unpack_trixie.sh" "$TRIXIE_ROOT" >&2 || exit
	exec "$(dirname "$0")/../lib/isolated.sh" "$0" isolated
fi

# shellcheck source=tests/integration/lib/lib.sh
. "$(dirname "$0")/../lib/lib.sh"
# shellcheck source=tests/integration/lib/cluster_lib.sh
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse
[ -z "$SANITIZER" ] || skip_all "a sanitizer needs this machine's libraries"
LIBS=$TRIXIE_ROOT/usr/lib/$(uname -m)-linux-gnu

mkdir "$WORK/lib"
ln -s "$LIBS/librocksdb.so.9.10" "$WORK/lib/librocksdb.so.7.8"
LOADER=$(echo "$LIBS"/ld-linux-*.so.*)

# n1 and n3 have RocksDB 9.10.
prefix_of() {
	[ "$1" = 2 ] || echo "$LOADER --library-path $WORK/lib:$LIBS"
}

has_version() {
	grep -qF "rocksdb_version=$2" "$WORK/d$1"/db-*/OPTIONS-*
}

# Writes until the node's first log segment has been deleted.
write_until_compacted() {
	head -c 8M /dev/urandom >"$WORK/value" || return 1
	for _ in $(seq 100); do
		limit cp "$WORK/value" "$WORK/m$1/value" || return 1
		[ -e "$WORK/d$1/log/log-0000000000000001" ] || return 0
	done
	return 1
}

has_snapshot() {
	grep -q 'checkpoint-installed.*done' "$WORK/n$1.log" &&
		limit cmp "$WORK/value" "$WORK/m$1/value"
}

check "n1 starts" start_cluster 1
check "it has RocksDB 9.10" has_version 1 9.10
check "it compacts its log" write_until_compacted 1
check "n2 joins" join_node 2
check "it has RocksDB 7.8" has_version 2 7.8
check "it has installed the snapshot of 9.10" has_snapshot 2
check "n2 writes tables of its own" write_until_compacted 2
check "n1 is removed" limit rmdir "$WORK/m2/.join/$(address_of 1)"
check "n2 leads" node_becomes 2 leader
launch_node 3 --join "$(address_of 2)"
check "n3 joins" node_becomes 3 follower
check "it has installed the snapshot of 7.8" poll has_snapshot 3
check "the nodes stop" stop_cluster
for i in 1 3; do
	check "7.8 verifies the data directory of n$i" \
		limit "$HUFFCTL" verify --data-dir "$WORK/d$i"
done

finish
