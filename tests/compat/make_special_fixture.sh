#!/bin/sh
#
# Writes a fixture with something that only one old release stores. Run it as root, with
# that release's daemon. Never regenerate an existing fixture. Each archive holds d1, the
# data directory of a cluster's only member.
#
#   0.1.0_attribute  own/key has user.huffleraft.if_rev.0 as plain data
#   0.1.0_tables     the tables have the default format of RocksDB 9.10; `listing` shows tree/
#   0.17.0_twins     pairs of files have one revision, at cluster version 7; see swap.py
#
# The second needs Debian 13's libraries in $TRIXIE_ROOT; see unpack_trixie.sh. The third
# needs the release's $HUFFCTL.
#
# Usage: HUFFLERAFT=DAEMON TOOLS=- tests/integration/lib/isolated.sh \
#            tests/compat/make_special_fixture.sh NAME

# shellcheck disable=SC2317 # The functions are called by name.
. "$(dirname "$0")/../integration/lib/lib.sh"
. "$(dirname "$0")/../integration/lib/cluster_lib.sh"

COMPAT=$(cd "$(dirname "$0")" && pwd)
NAME=${1:?a name}
FILES=d1

use_debian_13() {
	libs=${TRIXIE_ROOT:?}/usr/lib/$(uname -m)-linux-gnu
	mkdir "$WORK/lib" && ln -s "$libs/librocksdb.so.9.10" "$WORK/lib/librocksdb.so.7.8"
	prefix_of() {
		echo "$libs"/ld-linux-*.so.* --library-path "$WORK/lib:$libs"
	}
}

write_attribute() {
	start_cluster 1 && mkdir "$MNT/own" && echo value >"$MNT/own/key" &&
		setfattr -n user.huffleraft.if_rev.0 "$MNT/own/key" && chown -R 65534:65534 "$MNT/own"
}

write_tables() {
	FILES="d1 listing"
	use_debian_13
	start_cluster 1 && "$COMPAT/tree.py" create "$MNT/tree" &&
		"$COMPAT/tree.py" list "$MNT/tree" >"$WORK/listing" &&
		stop_cluster && start_cluster 1
}

write_twins() {
	tar -xf "$COMPAT/0.16.0.tar.xz" -C "$WORK" backup &&
		ctl snapshot restore "$WORK/backup" --data-dir "$WORK/d1" && start_cluster 1 &&
		ctl_on 1 config set read-mode quorum && rm -r "${MNT:?}"/* &&
		"$COMPAT/../integration/lib/swap.py" twins 30 "$MNT"
}

must "the data is written" "write_${NAME#*_}"
must "the node stops" stop_cluster
# shellcheck disable=SC2086 # A list of words.
check "the archive is created" tar -cJf "$COMPAT/$NAME.tar.xz" -C "$WORK" --numeric-owner \
	--exclude ballast --exclude 'LOG*' $FILES

finish
