#!/bin/sh
#
# Tests private and shared mappings on one node and across two, and the programs
# that depend on them: executables, SQLite with a rollback journal and in WAL
# mode, and git.
#
# Usage: mmap.sh [NODES]
#   NODES  3 (the default) or 1, in which case both mounts are the same

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse
NODES=${1:-3}
M1=$WORK/m1 M2=$WORK/m$((NODES > 1 ? 2 : 1))
MAPPINGS=$(dirname "$0")/mappings.py

# rule NAME: runs a case of mappings.py on one mount and across two.
rule() {
	text=$(echo "$1" | tr _ ' ')
	check "$text" limit python3 "$MAPPINGS" "$1" "$M1" "$M1"
	[ "$NODES" != 1 ] || return 0
	check "$text: two mounts" limit python3 "$MAPPINGS" "$1" "$M1" "$M2"
	check "$text: the other way" limit python3 "$MAPPINGS" "$1" "$M2" "$M1"
}

must "the nodes start" start_cluster "$NODES"
can_map "$M1" || skip_all "this kernel has no shared mappings with direct I/O"
rules=$(sed -n 's/^def \([a-z]*_[a-z_]*\)(a, b).*/\1/p' "$MAPPINGS")
[ -n "$rules" ] || echo "Bail out! no rules"
for name in $rules; do
	rule "$name"
done

# ---- Programs ----------------------------------------------------------

check "a program is copied" limit cp "$(command -v sha256sum)" "$M1/program"
check "a library is copied" limit cp "$(ldd "$(command -v sqlite3)" |
	sed -n 's/.*libsqlite3.* => \([^ ]*\).*/\1/p')" "$M1/libsqlite3.so.0"
check "it runs on the other node" limit "$M2/program" --version
check "a program loads the library from the mount" \
	limit env LD_LIBRARY_PATH="$M2" sqlite3 :memory: \
	'select 1'
: >"$WORK/fifo.out"
mkfifo "$WORK/fifo"
"$M2/program" <"$WORK/fifo" >"$WORK/fifo.out" 2>&1 &
program=$!
track_pid "$program"
exec 4>"$WORK/fifo"
check "it is replaced while it runs" in_shell sh \
	'cp "$1" "$2/program.new" && mv "$2/program.new" "$2/program"' \
	/bin/true "$M1"
echo value >&4
exec 4>&-
exits_successfully() {
	wait "$program"
}
check "it runs to its end" exits_successfully
untrack_pid "$program"
check "the old program produced the output" \
	is "$(echo value | sha256sum)" cat "$WORK/fifo.out"
check "the next run uses the new program" is "" limit "$M2/program"

# ---- SQLite ------------------------------------------------------------

# sql MOUNT STATEMENT: runs the statement in the database of journal mode $mode.
sql() {
	limit sqlite3 -bail -cmd '.timeout 10000' "$1/$mode.db" "$2"
}

for mode in delete truncate persist; do
	check "$mode: the journal mode is set" is "$mode" sql "$M1" \
		"pragma journal_mode=$mode; create table t(n integer, text);"
	check "$mode: rows from both mounts" eval 'for n in 1 2 3 4 5; do
		sql "$M1" "insert into t values($n, randomblob(5000))" &&
		sql "$M2" "insert into t values($n + 100, randomblob(5000))" ||
			break
	done'
	check "$mode: a transaction that is rolled back" sql "$M2" \
		"begin; delete from t; rollback"
	for mount in "$M1" "$M2"; do
		check "$mode: all rows are there" is "10|530" sql "$mount" \
			"select count(*), sum(n) from t"
		check "$mode: the integrity check passes through a mapping" \
			is "$(printf '1000000\nok')" sql "$mount" \
			"pragma mmap_size=1000000; pragma integrity_check"
	done
done

# writers MOUNT...: inserts rows on all of these mounts concurrently.
writers() {
	pids=
	for mount in "$@"; do
		number=$((number + 1))
		(
			n=0
			while [ "$n" -lt 20 ]; do
				n=$((n + 1))
				sql "$mount" "insert into t values($n, '$number')" ||
					exit 1
			done
		) &
		pids="$pids $!"
	done
	bad=0
	for pid in $pids; do
		wait "$pid" || bad=1
	done
	return "$bad"
}
number=0

mode=wal
check "wal: the journal mode is set" is wal sql "$M1" \
	"pragma journal_mode=wal; create table t(n integer, text);"
mkfifo "$WORK/wal"
sqlite3 "$M1/wal.db" <"$WORK/wal" >"$WORK/wal.out" 2>&1 &
reader=$!
track_pid "$reader"
exec 4>"$WORK/wal"
echo "begin; select count(*) from t;" >&4
check "wal: a reader keeps a transaction open" \
	poll grep -q 0 "$WORK/wal.out"
check "wal: the reader has mapped the WAL index" \
	grep -q "$M1/wal.db-shm" "/proc/$reader/maps"
check "wal: four writers" writers "$M1" "$M1" "$M1" "$M1"
check "wal: all rows are there" is "80|840|4" sql "$M1" \
	"select count(*), sum(n), count(distinct text) from t"
echo "select 'as', count(*) from t; commit; select 'now', count(*) from t;" >&4
exec 4>&-
exits_successfully() {
	wait "$reader"
}
check "wal: the reader ends" exits_successfully
untrack_pid "$reader"
check "wal: the reader saw one consistent state" is "0 as|0 now|80" \
	in_shell sh 'echo $(cat "$1")' "$WORK/wal.out"
check "wal: the integrity check passes" is ok sql "$M1" "pragma integrity_check"
check "wal: the other node can open it after the last close" \
	is "80" sql "$M2" "select count(*) from t"

# ---- git ---------------------------------------------------------------

GIT_CONFIG_GLOBAL=$WORK/gitconfig
export GIT_CONFIG_GLOBAL
cat >"$GIT_CONFIG_GLOBAL" <<-END
	[user]
		name = n
		email = n@example.org
	[safe]
		directory = *
END
mkdir "$WORK/tree"
cp -r "$(dirname "$0")/../lib" "$WORK/tree/shell"
in_tree() {
	in_shell sh "cd \"\$1\" && $2" "$1"
}
check "git: a repository" in_tree "$M1" 'git init -q g'
check "git: a tree" limit cp -r "$WORK/tree/shell" "$M1/g/shell"
check "git: a commit" in_tree "$M1/g" 'git add . && git commit -qm one'
check "git: another, on the other node" in_tree "$M2/g" \
	'echo more >>shell/lib.sh && git commit -qam two && git rm -qr shell &&
	git commit -qm three && git revert --no-edit HEAD'
check "git: gc" in_tree "$M1/g" 'git gc -q'
check "git: fsck" in_tree "$M2/g" 'git fsck --strict --full'
check "git: nothing is changed" is "" in_tree "$M2/g" 'git status --short'
check "git: a clone" in_tree "$M2" 'git clone -q g g2'
check "git: the clone is identical" limit diff -r -x .git "$M1/g" "$M1/g2"
check "git: four commits" is 4 in_tree "$M1/g2" 'git rev-list --count HEAD'

# ---- Crashes -----------------------------------------------------------

check "pages are flushed and their node is killed" \
	limit python3 -c 'import mmap, os, sys
fd = os.open(sys.argv[1], os.O_RDWR | os.O_CREAT)
os.ftruncate(fd, 20000)
m = mmap.mmap(fd, 20000)
m[15000:15005] = b"value"
m.flush()
os.kill(int(sys.argv[2]), 9)' "$M1/crash" "$(pid_of 1)"
NODE_PID=$(pid_of 1)
check "the node has exited" ends_with 137
rm -f "$WORK/n1.pid"
[ "$NODES" != 1 ] || launch_node 1
check "the flushed pages survive" poll is value in_shell sh \
	'tail -c +15001 "$1" | head -c 5' "$M2/crash"

check "the nodes stop" stop_cluster
finish
