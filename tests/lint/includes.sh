#!/bin/sh
#
# Enforces the direction of includes; docs/internals/architecture.md describes
# the layers.
#
# - A folder includes only itself and the folders after it in LAYERS. huffctl
#   precedes the daemon, so that the daemon cannot include it.
# - The folders of huffctl may also include the headers in fs/huffctl.
# - A private header (*_i.h) stays in its folder.
# - Only fs/ uses libfuse, only cluster/ libuv and libraft, and only store/db/
#   RocksDB. uthash comes through store/base/hash_table.h.
# - huffctl and the wire codec use nothing that needs a running node.
# - The files of fs/ops do not use each other in a cycle.

. "$(dirname "$0")/lib.sh"

LAYERS='
packaging
fs/huffctl fs/huffctl/deploy
fs/huffctl/setup fs/huffctl/undo fs/huffctl/history fs/huffctl/files
fs/huffctl/plan fs/huffctl/lock fs/huffctl/admin fs/huffctl/backup
fs/huffctl/client fs/huffctl/offline
fs/daemon fs/mount fs/control_ops fs/ops fs/lock fs/inotify fs/cache fs/file
fs/request fs/syscall fs/saved fs/control fs/config fs/ipc fs/proc
cluster/api cluster cluster/node cluster/quarantine
cluster/membership cluster/snapshot cluster/replica cluster/client cluster/raft
cluster/watch cluster/net cluster/log cluster/disk cluster/loop
store/backup store/fsck store/history store store/fsm store/state store/format
store/db store/base'

# Reads lines "FILE INCLUDED" and prints each violation.
violations() {
	awk -v layers="$(echo "$LAYERS" | tr '\n' ' ')" '
	function folder(path) { sub(/\/[^\/]*$/, "", path); return path }
	function library() {
		if ($2 ~ /^rocksdb\//)
			return $1 ~ /^(tests\/unit\/)?store\/db\// &&
			    $1 != "store/db/db.h"
		if ($1 ~ /^(tests|examples)\//) return 1
		if ($2 == "uthash.h") return $1 == "store/base/hash_table.h"
		if ($2 ~ /^fuse/) return $1 ~ /^fs\//
		if ($2 ~ /^(uv|raft)(\.h|\/)/) return $1 ~ /^cluster\//
		return 1
	}
	function private() {
		if ($2 ~ /^store\/(state\/store_i|fsm\/rules)\.h$/)
			return $1 !~ /^store\//
		if ($2 == "fs/ops/context.h") return $1 !~ /^fs\/(ops|control_ops|mount)\//
		return $2 ~ /_i\.h$/ && folder($1) != folder($2)
	}
	function needs_node() {
		if ($1 ~ /^fs\/huffctl\//)
			return $2 !~ /^(store|fs\/(huffctl|config|ipc|proc)|cluster\/(log|disk))\// &&
			    $2 !~ /^cluster\/net\/(address|listen_address|token)\.h$/
		if ($1 ~ /^cluster\/net\/wire\./)
			return $2 !~ /^(store\/base\/|store\/format\/entry|cluster\/net\/wire)/
		return 0
	}
	function problem(    from, to) {
		if (!library()) return "a library of another layer"
		if ($1 ~ /^(tests|examples)\//) return ""
		from = rank[folder($1)]
		to = rank[folder($2)]
		if (!from) return "but its folder is not in LAYERS"
		if ($2 ~ /^(tests|examples)\//) return "which is not part of the product"
		if (!to || $2 == "store/store.h" && $1 ~ /^store\//) return ""
		if (folder($2) == "fs/huffctl" && $1 ~ /^fs\/huffctl\//)
			return ""
		if (to < from) return "a higher layer"
		if (private()) return "a private header"
		if (needs_node()) return "which needs a running node"
		return ""
	}
	BEGIN { for (n = split(layers, list); n > 0; n--) rank[list[n]] = n }
	(why = problem()) != "" { print $1 ": includes " $2 ", " why }'
}

# Prints "FILE INCLUDED" for every include in the tree.
all_includes() {
	files=$(c_files)
	# shellcheck disable=SC2086 # No name contains a space.
	grep -HoE '^#[[:space:]]*include[[:space:]]+["<][^">]+' $files |
		sed -E 's/:#[[:space:]]*include[[:space:]]+["<]/ /; s,^\./,,'
}

# An include in quotes must be a path from the root of the tree.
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

# Reads lines "FILE INCLUDED" and prints the files of fs/ that include libuv or
# libraft indirectly.
indirect() {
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
				print file ": includes libuv or libraft indirectly"
		}
	}'
}

# Prints "USER USED" for the files of fs/ops that include or call each other.
# Their common header, handlers.h, hides the calls from the includes.
ops_uses() {
	for file in fs/ops/*.c; do
		sed -nE '/^static/d; s,^[a-z].*[ *](\w+)\(.*,^\\s+([^[:space:]/*].*)?\\b\1\\b,p' "$file" |
			grep -lE -e "^#include \"${file%c}h" -f - fs/ops/*.c |
			sed "s,\$, $file,"
	done
}

test_indirect() {
	[ -n "$(printf '%s\n' 'fs/x.c cluster/a.h' 'cluster/a.h cluster/b.h' \
		'cluster/b.h uv.h' | indirect)" ] || fail "indirect include not found"
	[ -z "$(printf '%s\n' 'fs/x.c cluster/a.h' 'cluster/a.h cluster/a.h' \
		'cluster/b.h uv.h' | indirect)" ] || fail "false indirect include"
	[ "$failed" = 0 ]
}

test_violations() {
	for pair in 'store/fsm/x.c fs/ops/x.h' 'store/x.c cluster/node/x.h' \
		'cluster/api/x.c fs/proc/x.h' 'cluster/net/x.h fuse_lowlevel.h' \
		'fs/file/x.c fs/ops/x.h' 'cluster/replica/x.c cluster/node/node.h' \
		'store/state/x.c store/fsm/x.h' 'fs/new/x.c stdint.h' \
		'fs/ops/x.c uv.h' 'fs/ops/x.c raft.h' 'store/x.c raft.h' \
		'fs/ops/x.c rocksdb/c.h' 'store/x.c rocksdb/c.h' \
		'store/db/db.h rocksdb/c.h' 'tests/unit/x.c rocksdb/c.h' \
		'cluster/api/x.c cluster/node/node_i.h' \
		'cluster/log/x.c store/state/store_i.h' \
		'fs/daemon/x.c fs/ops/context.h' 'fs/ops/x.c tests/lib/x.h' \
		'cluster/net/wire.c store/store.h' \
		'fs/huffctl/offline/x.c fs/huffctl/admin/x.h' \
		'cluster/node/x.c fs/huffctl/x.h' 'fs/daemon/x.c fs/huffctl/x.h' \
		'fs/control/x.c fs/huffctl/offline/x.h' \
		'fs/huffctl/x.c fs/daemon/x.h' 'fs/huffctl/x.c fs/control/x.h' \
		'fs/huffctl/main.c cluster/node/node.h' 'fs/ipc/x.h fs/config/x.h'; do
		[ -n "$(echo "$pair" | violations)" ] ||
			fail "forbidden, but accepted: $pair"
	done
	for pair in 'fs/ops/x.c cluster/node/node.h' 'fs/ops/x.c fs/file/x.h' \
		'cluster/log/x.c store/store.h' 'fs/ops/x.c fuse_lowlevel.h' \
		'cluster/net/x.c uv.h' 'store/db/x.c rocksdb/c.h' \
		'store/state/x.c store/store.h' 'store/x.c store/state/store_i.h' \
		'tests/unit/x.c uv.h' 'cluster/node/x.c cluster/node/node_i.h' \
		'fs/mount/x.c fs/ops/context.h' 'cluster/net/wire.c stdint.h' \
		'fs/huffctl/admin/x.c fs/huffctl/x.h' 'fs/huffctl/x.c fs/config/x.h' \
		'fs/huffctl/main.c store/fsck/fsck.h' 'fs/huffctl/x.c fs/ipc/x.h'; do
		[ -z "$(echo "$pair" | violations)" ] ||
			fail "allowed, but refused: $pair"
	done
	[ "$failed" = 0 ]
}

test_violations
test_indirect
ops_uses | tsort >/dev/null
pairs=$(all_includes | need_some includes)
found=$(echo "$pairs" | violations && wrong_quotes && echo "$pairs" | indirect)
[ -z "$found" ] || {
	echo "$found"
	exit 1
}
