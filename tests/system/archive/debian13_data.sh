#!/bin/sh
#
# Opens data directories that releases wrote on Debian 13 with the archive. The last
# release runs with the loader and the libraries of Debian 13, as in mixed_rocksdb.sh.

COMPAT=$(dirname "$0")/../../compat

# The download needs the network, which the test itself does not have.
if [ "${1:-}" != isolated ]; then
	[ -d "${TRIXIE_ROOT:?}" ] || "$COMPAT/unpack_trixie.sh" "$TRIXIE_ROOT" >&2 || exit
	exec "$(dirname "$0")/../../integration/lib/isolated.sh" "$0" isolated
fi

. "$(dirname "$0")/../../integration/lib/lib.sh"
. "$(dirname "$0")/archive_lib.sh"

LIBS=$TRIXIE_ROOT/usr/lib/x86_64-linux-gnu
DEBIAN_13="$LIBS/ld-linux-x86-64.so.2 --library-path $WORK/lib:$LIBS"

mkdir "$WORK/lib"
ln -s "$LIBS/librocksdb.so.9.10" "$WORK/lib/librocksdb.so.7.8"
head -c 40M /dev/urandom >"$WORK/large"

# RocksDB replaces these files while it runs, so one look can miss them.
has_rocksdb_9() {
	grep -F rocksdb_version=9.10 "$DATA"/db-*/OPTIONS-*
}

# start_release RELEASE: starts it on a new data directory, and writes a tree.
start_release() {
	"$COMPAT/build_release.sh" "$1" "${RELEASES:?}/$1" || return 1
	HUFFLERAFT=$RELEASES/$1/build/fs/huffleraft NODE_PREFIX=$DEBIAN_13 DATA=$WORK/$1
	start_node && poll has_rocksdb_9 &&
		limit "$COMPAT/tree.py" create "$MNT/tree" &&
		limit "$COMPAT/tree.py" list "$MNT/tree" >"$WORK/list" &&
		limit cp "$WORK/large" "$MNT/large"
}

select_archive() {
	NODE_PREFIX=
	use_archive amd64
}

has_files() {
	limit "$COMPAT/tree.py" list "$MNT/tree" | diff "$WORK/list" - &&
		limit cmp "$WORK/large" "$MNT/large"
}

must "the last release writes a tree on Debian 13" \
	start_release "$(tail -n 1 "$COMPAT/releases" | cut -d ' ' -f 1)"
check "it stops" stop_node
must "the archive is unpacked" select_archive
check "it verifies the data" limit "$HUFFCTL" verify --data-dir "$DATA"
must "its daemon starts" start_node
check "it has the files" has_files
check "it stops" stop_node
rm -r "$DATA"

must "tables that 0.1.0 wrote on Debian 13 are unpacked" tar -xf "$COMPAT/0.1.0_tables.tar.xz" -C "$WORK"
DATA=$WORK/d1
must "the archive's daemon starts on them" start_node
check "it converts them for RocksDB 7.8" grep tables-rewritten "$NODE_LOG"
check "it has the tree" is "$(cat "$WORK/listing")" limit "$COMPAT/tree.py" list "$MNT/tree"

finish
