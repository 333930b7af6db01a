#!/bin/sh
#
# Layers: fs -> cluster -> store, and fs -> store; nothing points up. Only fs
# knows FUSE, only cluster libuv and raft, only store/db and its test RocksDB.
# huffctl and the wire know each other, libc, store/base, and what an entry is;
# huffctl also the files of a node that is stopped. Private headers (*_i.h) stay
# in their folder.

# shellcheck source=tests/lint/lib.sh
. "$(dirname "$0")/lib.sh"

# judge FILE INCLUDED: prints what is wrong with it.
judge() {
	folder=${1%%/*}
	included=$2
	case $1:$included in
	store/db.c:rocksdb/* | store/db_*:rocksdb/*) return ;;
	tests/unit/test_db.c:rocksdb/*) return ;;
	*:rocksdb/*)
		echo "$1: includes <$included>, which only store/db may"
		return ;;
	esac
	case $folder in
	tests | examples) return ;;
	esac
	case $folder:$included in
	store:cluster/* | store:fs/* | cluster:fs/* | *:tests/* | *:examples/*)
		echo "$1: includes $included, of a layer above" ;;
	fs:fuse* | cluster:uv.h | cluster:raft.h | cluster:raft/*) ;;
	*:fuse* | *:uv.h | *:uv/* | *:raft.h | *:raft/*)
		echo "$1: includes <$included>, of another folder" ;;
	*:*_i.h)
		[ "${included%%/*}" = "$folder" ] ||
			echo "$1: includes $included, private to its folder" ;;
	esac
	case $1:$included in
	cluster/ctl.c:cluster/datadir.h | cluster/ctl.c:cluster/log.h | \
		cluster/ctl.c:cluster/vote.h | cluster/ctl.c:store/check.h | \
		cluster/ctl.c:store/store.h | cluster/ctl.c:store/verify.h)
		return ;;
	esac
	case $1 in
	cluster/ctl.c | cluster/wire.c | cluster/wire.h)
		case $included in
		cluster/wire.h | cluster/ctl.h) ;;
		store/base/*.h | store/entry.h) ;;
		*/*.h)
			[ ! -e "$included" ] ||
				echo "$1: includes $included; may only libc" ;;
		esac ;;
	esac
}

# Lines "FILE INCLUDED" of all files of ours.
all_includes() {
	files=$(c_files)
	# shellcheck disable=SC2086 # No name has a blank.
	grep -HoE '^#[[:space:]]*include[[:space:]]+["<][^">]+' $files |
		sed -E 's/:#[[:space:]]*include[[:space:]]+["<]/ /; s,^\./,,'
}

# Quotes are for ours, from the root; angles for the rest.
wrong_quotes() {
	files=$(c_files)
	# shellcheck disable=SC2086
	grep -HoE '^#[[:space:]]*include[[:space:]]+"[^"]+' $files |
		sed -E 's/:#[[:space:]]*include[[:space:]]+"/ /' |
		while read -r file included; do
			[ -f "$included" ] ||
				echo "$file: \"$included\" is not in the tree"
		done
}

# Reads lines "FILE INCLUDED"; prints files of fs/ that get libuv or libraft by
# way of a header of ours.
smuggled() {
	awk '
	{ included[$1] = included[$1] " " $2 }
	function reaches(file, seen,    list, n, i) {
		if (file ~ /^(uv|raft)(\.h|\/)/) return 1
		if (file in seen) return 0
		seen[file] = 1
		n = split(included[file], list, " ")
		for (i = 1; i <= n; i++)
			if (reaches(list[i], seen)) return 1
		return 0
	}
	END {
		for (file in included) {
			if (file !~ /^fs\//) continue
			split("", seen)
			if (reaches(file, seen))
				print file ": gets libuv or libraft by a header"
		}
	}'
}

test_smuggled() {
	[ -n "$(printf '%s\n' 'fs/x.c cluster/a.h' 'cluster/a.h cluster/b.h' \
		'cluster/b.h uv.h' | smuggled)" ] || fail "not seen through a header"
	[ -z "$(printf '%s\n' 'fs/x.c cluster/a.h' 'cluster/a.h cluster/a.h' \
		'cluster/b.h uv.h' | smuggled)" ] || fail "seen where it is not"
	[ "$failed" = 0 ]
}

test_judge() {
	for pair in 'store/x.c fs/fs.h' 'store/x.c cluster/node.h' \
		'cluster/x.c fs/fs.h' 'cluster/x.h fuse_lowlevel.h' \
		'fs/x.c uv.h' 'fs/x.c raft.h' 'store/x.c raft.h' \
		'fs/x.c rocksdb/c.h' 'store/x.c rocksdb/c.h' \
		'store/db.h rocksdb/c.h' 'tests/unit/x.c rocksdb/c.h' \
		'fs/x.c cluster/node_i.h' 'fs/x.c tests/lib/tempdir.h' \
		'cluster/wire.c store/store.h' 'cluster/ctl.c cluster/node.h'; do
		# shellcheck disable=SC2086 # Two words.
		[ -n "$(judge $pair)" ] || fail "forbidden, but not found: $pair"
	done
	for pair in 'fs/x.c cluster/node.h' 'fs/x.c store/store.h' \
		'cluster/x.c store/store.h' 'fs/x.c fuse_lowlevel.h' \
		'cluster/x.c uv.h' 'store/db.c rocksdb/c.h' \
		'tests/unit/x.c uv.h' 'cluster/x.c cluster/node_i.h' \
		'cluster/wire.c stdint.h' 'cluster/ctl.c store/check.h'; do
		# shellcheck disable=SC2086
		[ -z "$(judge $pair)" ] || fail "allowed, but found: $pair"
	done
	[ "$failed" = 0 ]
}

test_judge
test_smuggled
pairs=$(all_includes | need_some includes)
found=$(echo "$pairs" | while read -r file included; do
	judge "$file" "$included"
done)
found=$found$(wrong_quotes)$(echo "$pairs" | smuggled)
[ -z "$found" ] || {
	echo "$found"
	exit 1
}
