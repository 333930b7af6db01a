#!/bin/sh
#
# Checks that nodes with the RocksDB of Debian 12 and of Debian 13 can install
# each other's snapshots, and that the older one opens the newer one's data.
#
# RocksDB's C interface is the same in both versions, so this machine's daemon
# runs with the loader and the libraries of Debian 13, unpacked in $TRIXIE_ROOT.

# The download needs the network, which the test itself does not have.
if [ "${1:-}" != isolated ]; then
	[ -d "${TRIXIE_ROOT:?}" ] ||
		"$(dirname "$0")/../../compat/unpack_trixie.sh" "$TRIXIE_ROOT" >&2 || exit
	exec "$(dirname "$0")/../lib/isolated.sh" "$0" isolated
fi

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/backup_lib.sh"

need_fuse
[ -z "$SANITIZER" ] || skip_all "a sanitizer needs this machine's libraries"
# A node that joins gets gigabytes, which the leader may have to compact first.
CALL_LIMIT=$((4 * CALL_LIMIT)) # mkdir .join returns only after that.
WAIT_LIMIT=$((4 * WAIT_LIMIT))
LIBS=$TRIXIE_ROOT/usr/lib/$(uname -m)-linux-gnu

mkdir "$WORK/lib"
ln -s "$LIBS/librocksdb.so.9.10" "$WORK/lib/librocksdb.so.7.8"
LOADER=$(echo "$LIBS"/ld-linux-*.so.*)

NEW=$HUFFLERAFT
DAEMON_0_6=$RELEASES/0.6.0/build/fs/huffleraft

build_release() {
	"$COMPAT/build_release.sh" "$1" "$RELEASES/$1"
}

OLDER=2 # The node with RocksDB 7.8. The others have 9.10.
prefix_of() {
	[ "$1" = "$OLDER" ] || echo "$LOADER --library-path $WORK/lib:$LIBS"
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

# Succeeds if a table of data blocks in n1's manifest begins with a key of type
# 26, which RocksDB 7.8 does not know.
has_newer_boundary() {
	LC_ALL=C grep -qaP '\x15\x07\x00{6}..\x00\x00..\x1a' \
		"$WORK"/d1/db-*/MANIFEST-*
}

# Each overwrite deletes a range of blocks. Release 0.6.0 needs about 100. Later
# ones also delete the first key of the range, and can need more than 600. The
# resulting database has gigabytes, and so is no fixture.
write_until_newer_boundary() {
	for n in $(seq 600); do
		! has_newer_boundary || return 0
		limit cp "$WORK/large" "$WORK/m1/large$((n % 8))" || return 1
	done
	return 1
}

# clone FROM TO: copies a data directory. Its tables never change, and a second
# copy of them can fill the tmpfs, so they are hard links.
clone() {
	cp -al "$1" "$2" && (cd "$1" &&
		find . -type f ! -name '*.sst' -exec cp -a --remove-destination --parents -t "$2" {} +)
}

start_with() {
	HUFFLERAFT=$1
	launch_node 1 && node_serves 1
}

# The new manifest lacks the table if a compaction has replaced it.
start_with_newer_boundary() {
	for _ in 1 2 3 4 5; do
		rm -r "$WORK/d1" && clone "$WORK/original" "$WORK/d1" && start_with "$NEW" || return 1
		! has_newer_boundary || return 0
		stop_node_of 1 && rm -r "$WORK/d1" && mv "$WORK/original" "$WORK/d1" &&
			start_with "$DAEMON_0_6" && write_until_newer_boundary && stop_node_of 1 &&
			clone "$WORK/d1" "$WORK/original" || return 1
	done
	return 1
}

has_large_files() {
	for n in $(seq 0 7); do
		limit cmp "$WORK/large" "$WORK/m$1/large$n" || return 1
	done
}

has_snapshot() {
	grep -q 'checkpoint-installed.*done' "$WORK/n$1.log" &&
		limit cmp "$WORK/value" "$WORK/m$1/value"
}

head -c 40M /dev/urandom >"$WORK/large"
must "0.6.0 is built" build_release 0.6.0
HUFFLERAFT=$DAEMON_0_6
must "n1 starts with 0.6.0" start_cluster 1
check "it has RocksDB 9.10" has_version 1 9.10
check "it compacts its log" write_until_compacted 1
check "it writes a table boundary that 7.8 rejects" write_until_newer_boundary
check "n1 stops" stop_node_of 1
clone "$WORK/d1" "$WORK/original"
fingerprint "$WORK/d1" >"$WORK/before"
for command in verify check; do
	check "7.8 can $command its data directory" \
		limit "$HUFFCTL" "$command" --data-dir "$WORK/d1"
done
check "that modifies nothing" is_unchanged "$WORK/d1" "$WORK/before"
OLDER=1
check "it starts with 7.8" start_with "$NEW"
check "it has the files" has_large_files 1
check "it stops" stop_node_of 1

OLDER=2
check "it starts with 9.10 and such a boundary" start_with_newer_boundary
rm -r "$WORK/original"
must "n2 joins" join_node 2
check "it has RocksDB 7.8" has_version 2 7.8
check "it has installed the snapshot of 9.10" has_snapshot 2
check "it has the files" has_large_files 2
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

# ---- Release 0.1.0 wrote tables in the default format of 9.10 ----
rm -r "$WORK/d1"
clear_logs "$WORK/n1.log"
must "data of 0.1.0 is unpacked" tar -xf "$COMPAT/0.1.0_tables.tar.xz" -C "$WORK"
select_node 1
NODE_PREFIX=
check "the daemon with 7.8 says how to convert them" refuses 5 "built on Debian 13"
check "huffctl with 7.8 says how to convert them" exits_with 5 "built on Debian 13" \
	limit "$HUFFCTL" verify --data-dir "$DATA"
check "the data is not called corrupt" not grep -i corrupt "$NODE_LOG" "$WORK/captured"
NODE_PREFIX=$(prefix_of 1)
check "the daemon runs once with 9.10" eval 'start_node && stop_node'
NODE_PREFIX=
must "it then starts with 7.8" start_node
check "it has the tree" is "$(cat "$WORK/listing")" limit "$COMPAT/tree.py" list "$MNT/tree"
check "it stops" stop_node

finish
