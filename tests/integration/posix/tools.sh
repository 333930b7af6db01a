#!/bin/sh
#
# The tools that people use, on the mounts: whatever they say and leave behind
# is what they say and leave behind on this machine's own file system.
#
# Usage: tools.sh [NODES [LENGTH]]
#   NODES   3; with 1 everything is done through one mount
#   LENGTH  short; "long": all of python's tests and of the project's programs,
#           a minute of each stress

# shellcheck source=tests/integration/lib/lib.sh
STORY_LIMIT=${STORY_LIMIT:-3600}
. "$(dirname "$0")/../lib/lib.sh"
# shellcheck source=tests/integration/lib/cluster_lib.sh
. "$(dirname "$0")/../lib/cluster_lib.sh"

need_fuse
NODES=${1:-3}
LENGTH=${2:-short}
TOP=$(cd "$(dirname "$0")/../../.." && pwd)
HERE=$WORK/m1       # One node's mount,
THERE=$WORK/m$NODES # another's,
LOCAL=$WORK/local   # and an ordinary directory: of ext4, if root says so.
case $LENGTH in
short)
	CALL_LIMIT=$((300 * PATIENCE))
	STRESS_SECONDS=3
	FIO_SIZE=8m
	TARGET=tests/tools/storm
	ROWS=20
	# Tests of python. Those take long here: they look up very many names,
	# and each is a question to the cluster;
	LEFT_OUT="*_many_open_files* *test_fd_leak* *test_selflink*
		*test_recursive_glob* *.test_modes*"
	# and these repeat for each format what others of them do for one.
	LEFT_OUT="$LEFT_OUT *TestMH* *TestMMDF* *TestBabyl* *TestMbox*
		*test_unpack_archive_*"
	;;
long)
	CALL_LIMIT=$((1200 * PATIENCE))
	STRESS_SECONDS=60
	FIO_SIZE=128m
	TARGET=all
	LEFT_OUT=
	ROWS=200
	;;
*)
	echo "Bail out! $LENGTH is neither short nor long"
	exit 2
	;;
esac
make_disk 4096 "$LOCAL" >"$OUTPUT" 2>&1 || mkdir -p "$LOCAL"
echo "# compared with $(stat -f -c %T "$LOCAL")"
for tool in dbench dpkg-deb ed fio git meson ninja /usr/bin/python3 rsync \
	sqlite3 stress-ng vim; do
	command -v "$tool" >"$OUTPUT" || skip_all "$tool is missing"
done

# Tools take their time: who kills the story need not wait for them. So the
# shell waits for a child of the background, which a signal interrupts.
limit() {
	timeout -k 1 "$CALL_LIMIT" "$@" &
	tool=$!
	note_pid "$tool"
	wait "$tool"
	rv=$?
	forget_pid "$tool"
	return "$rv"
}

# Some start groups of their own, which they end when they are asked to.
ends_tools() {
	for file in "$WORK"/pids/*; do
		grep -qsx timeout "/proc/${file##*/}/comm" || continue
		kill -TERM "-${file##*/}" 2>/dev/null &&
			poll has_ended "${file##*/}"
	done
}
trap 'ends_tools >&2; exit 1' INT TERM HUP

# everywhere SCRIPT [ARGUMENT...]: of shell, in the ordinary directory and in
# the mount, with the same words. What it prints must be the same, and is not
# nothing.
everywhere() {
	for place in "$LOCAL" "$HERE"; do
		limit env -C "$place" sh -ec "$1" sh "${2:-}" \
			>"$WORK/${place##*/}.out" 2>&1 || {
			echo "in $place:"
			cat "$WORK/${place##*/}.out"
			return 1
		}
	done
	[ -s "$WORK/local.out" ] && diff "$WORK/local.out" "$WORK/m1.out"
}

# facts DIR: a line for each file in it.
facts() {
	limit find "$1" -mindepth 1 \
		-printf '%P %y %n %m %U %G %T@ %l ' \
		\( -type f -printf '%s\n' -o -printf '\n' \)
}

# same NAME: what is there is the same in all places, and not nothing.
same() {
	for place in "$LOCAL" "$HERE" "$THERE"; do
		facts "$place/$1" >"$WORK/facts" &&
			sort "$WORK/facts" >"$WORK/facts.${place##*/}" || return 1
	done
	[ -s "$WORK/facts.local" ] &&
		diff "$WORK/facts.local" "$WORK/facts.m1" &&
		diff "$WORK/facts.local" "$WORK/facts.m$NODES" &&
		contents_are "$LOCAL/$1" "$HERE/$1" &&
		contents_are "$LOCAL/$1" "$THERE/$1"
}

# diff(1) says of two FIFOs that they differ.
contents_are() {
	limit diff -r --no-dereference --exclude=fifo "$1" "$2"
}

check "$NODES nodes" start_cluster "$NODES"
[ "$FAILED" = 0 ] || finish

# ---- Copying ----------------------------------------------------------

# A tree with something of everything.
make_tree() {
	mkdir -p "$1/sub dir/deep" &&
		cp -r "$TOP/fs" "$TOP/cluster" "$TOP/store" "$1" &&
		ln "$1/fs/daemon/main.c" "$1/sub dir/linked.c" &&
		ln -s ../fs/daemon/main.c "$1/sub dir/symbolic" &&
		ln -s nowhere "$1/dangling" &&
		mkfifo "$1/fifo" &&
		: >"$1/empty" &&
		truncate -s 3M "$1/sparse" &&
		head -c 3000000 /dev/urandom >"$1/sub dir/deep/big" &&
		python3 -c 'import os, sys
os.setxattr(sys.argv[1], "user.color", b"blue")' "$1/empty" &&
		chmod 4750 "$1/empty" &&
		chmod 2775 "$1/sub dir" &&
		chmod 400 "$1/fs/daemon/main.c" &&
		if [ "$(id -u)" = 0 ]; then
			chown -h 1234:5678 "$1/empty" "$1/dangling"
		fi &&
		touch -h -d '2001-02-03 04:05:06.123456789' "$1/empty" "$1/fifo" \
			"$1/dangling" "$1/sub dir"
}
check "a tree" make_tree "$LOCAL/tree"
check "tar" in_shell sh 'cd "$1" && tar cf - --xattrs tree |
	tar xf - --xattrs --numeric-owner -C "$2"' "$LOCAL" "$HERE"
check "all of it is there" same tree
check "and its attributes" is blue limit python3 -c 'import os, sys
print(os.getxattr(sys.argv[1], "user.color").decode())' "$THERE/tree/empty"
check "tar compares it" in_shell sh \
	'cd "$1" && tar cf - --xattrs tree | tar df - -C "$2"' "$LOCAL" "$THERE"
check "tar takes the same back" eval '
	in_shell sh "cd \"\$1\" && tar cf - --sort=name tree" "$LOCAL" \
		>"$WORK/one.tar" &&
	in_shell sh "cd \"\$1\" && tar cf - --sort=name tree" "$THERE" \
		>"$WORK/other.tar" &&
	cmp "$WORK/one.tar" "$WORK/other.tar"'
check "cp -a" in_shell sh 'cd "$1" && cp -a tree copied' "$LOCAL"
check "cp -a into the mount" limit cp -a "$LOCAL/copied" "$HERE"
check "all of it is there" same copied
check "cp -a within the mount" in_shell sh \
	'cp -a "$1/copied" "$1/again" && mv "$1/again" "$1/moved"' "$HERE"
check "is the same" contents_are "$LOCAL/copied" "$THERE/moved"
check "rsync" limit rsync -aHAX "$LOCAL/tree/" "$HERE/synced"
check "has nothing to do then" is "" limit rsync -aHAXi "$LOCAL/tree/" \
	"$HERE/synced/"
check "nor at another mount, by the content" is "" limit rsync -aHAXic \
	"$LOCAL/tree/" "$THERE/synced/"
changes_tree() {
	echo changed >>"$LOCAL/tree/fs/daemon/main.c" &&
		rm -r "$LOCAL/tree/cluster" &&
		mv "$LOCAL/tree/empty" "$LOCAL/tree/renamed"
}
check "the tree changes" changes_tree
check "rsync --delete, at another mount" limit rsync -aHAX --delete \
	"$LOCAL/tree/" "$THERE/synced"
check "has nothing to do then" is "" limit rsync -aHAXic --delete \
	"$LOCAL/tree/" "$HERE/synced/"
check "rsync --inplace --append" limit rsync -aHAX --inplace --no-whole-file \
	"$LOCAL/tree/" "$HERE/copied/"
check "rm -r" limit rm -r "$THERE/synced" "$THERE/copied" "$THERE/moved"
check "nothing is left" not limit test -e "$HERE/synced"

# ---- git --------------------------------------------------------------

GIT='git -c user.name=n -c user.email=n@example.org -c init.defaultBranch=main'
export GIT_AUTHOR_DATE='2001-02-03T04:05:06Z'
export GIT_COMMITTER_DATE=$GIT_AUTHOR_DATE GIT_CONFIG_NOSYSTEM=1 HOME="$WORK"
check "git init, add, commit" everywhere "
	$GIT init -q repository
	cd repository
	cp -r \"\$1/examples\" \"\$1/fs\" .
	$GIT add .
	$GIT commit -q -m first
	$GIT mv examples shown
	rm -r fs
	$GIT commit -q -a -m second
	$GIT log --format='%H %T %s'
" "$TOP"
check "git branch, merge, rebase, stash" everywhere "
	cd repository
	$GIT checkout -q -b side HEAD~
	echo side >side
	$GIT add side
	$GIT commit -q -m side
	$GIT rebase -q main
	echo more >>side
	$GIT stash -q
	$GIT checkout -q main
	$GIT merge -q --no-ff -m merge side
	$GIT stash pop -q
	$GIT commit -q -a -m more
	$GIT log --format='%H %T %s'
"
check "git gc, fsck" everywhere "
	cd repository
	$GIT gc -q --prune=now
	$GIT fsck --strict --full
	$GIT status --porcelain
	$GIT count-objects -v | grep -v size
"
check "git clone" everywhere "
	$GIT clone -q repository linked
	$GIT clone -q --no-local repository packed
	$GIT -C linked rev-parse HEAD
	$GIT -C packed rev-parse HEAD
	$GIT -C packed fsck --full
"
check "another node sees the same repository" is "" \
	limit git -c safe.directory='*' -C "$THERE/repository" status --porcelain
check "and pushes to it" in_shell sh '
	cd "$1/packed" && git checkout -q -b pushed &&
	git -c user.name=n -c user.email=n@example.org \
		commit -q --allow-empty -m pushed &&
	git push -q origin pushed &&
	[ "$(git -C "$2/repository" rev-parse pushed)" = \
		"$(git rev-parse HEAD)" ]' "$THERE" "$HERE"
check "git worktree, grep, archive" everywhere "
	cd repository
	$GIT worktree add -q ../worktree HEAD~
	$GIT -C ../worktree grep -c static | sort
	$GIT archive HEAD | sha256sum
"

# ---- Building ---------------------------------------------------------

export CCACHE_DISABLE=1 # It would begin with nothing.

check "the project is copied" in_shell sh \
	'mkdir "$2/project" && cp -r "$1/meson.build" "$1/fs" "$1/cluster" \
	"$1/store" "$1/tests" "$1/examples" "$2/project"' \
	"$TOP" "$HERE"
check "and configured in the mount" in_shell sh \
	'cd "$1/project" && meson setup build -Dbuildtype=plain' "$HERE"
check "and built, at another one" limit ninja -C "$THERE/project/build" \
	"$TARGET"
check "what was built runs" limit "$HERE/project/build/tests/tools/storm" \
	tree "$HERE/project/examples"
check "nothing is to be done then" in_shell sh \
	'ninja -C "$1/project/build" "$2" | grep "no work to do"' \
	"$HERE" "$TARGET"
check "make" everywhere '
	mkdir make
	cd make
	printf "all: a b\n\tcat a b >all\na:\n\techo a >a\nb: a\n\tcp a b\n" >Makefile
	make
	make
	touch -d "1 minute" a
	make
'

# ---- Editors ----------------------------------------------------------

check "sed -i" everywhere 'seq 1000 >numbers
	sed -i "s/^1/one/; 500d" numbers
	sed -i.old "s/2/two/" numbers
	sha256sum numbers numbers.old'
check "ed" everywhere 'printf "%s\n" 2d "1s/$/ changed/" w q | ed -s numbers
	head -n 3 numbers'
for how in yes no auto; do
	check "vim, backupcopy=$how" everywhere 'cp numbers "vim-$1"
		vim -Nu NONE -n -es -c "set backupcopy=$1 backup" -c "1d" \
			-c "wq" "vim-$1" </dev/null >vim.out 2>&1
		head -n 2 "vim-$1"
		ls "vim-$1"*' "$how"
done
check "vim, with its swap file and undo" everywhere '
	vim -Nu NONE -es -c "set undofile undodir=." -c "2d" -c "wq" numbers \
		</dev/null >vim.out 2>&1
	head -n 2 numbers
	ls -A | grep -c "un~"'
check "what they left is the same" limit diff "$LOCAL/numbers" "$THERE/numbers"

# ---- Packages ---------------------------------------------------------

check "dpkg-deb" everywhere '
	mkdir -p package/DEBIAN package/usr/share/doc/package
	printf "Package: package\nVersion: 1\nArchitecture: all\n" \
		>package/DEBIAN/control
	printf "Maintainer: nobody <nobody@example.org>\nDescription: none\n" \
		>>package/DEBIAN/control
	seq 100000 >package/usr/share/doc/package/numbers
	chmod -R u=rwX,go=rX package
	dpkg-deb -Zgzip --root-owner-group -b package >/dev/null
	dpkg-deb -x package.deb extracted
	dpkg-deb -e package.deb control
	dpkg-deb -f package.deb Package
	(cd extracted && find . -type f -exec sha256sum {} +)'
check "zip and unzip of python" everywhere '
	python3 -m zipfile -c archive.zip extracted
	python3 -m zipfile -e archive.zip unzipped
	find unzipped -type f -exec sha256sum {} +'

# ---- A database -------------------------------------------------------

# inserts MOUNT MODE WORD
inserts() {
	in_shell sh 'for i in $(seq "$3"); do
		sqlite3 -cmd ".timeout 60000" "$1" \
			"insert into t values($i, \"$2\")" || exit 1
	done' "$1/$2.db" "$3" "$ROWS"
}

# Rows by two processes on two mounts at once. The index of a write-ahead log
# is memory that writers share, so these must be on one machine, says SQLite.
both_insert() {
	inserts "$HERE" "$1" one &
	first=$!
	note_pid "$first"
	if [ "$1" = wal ]; then
		inserts "$HERE" "$1" other
	else
		inserts "$THERE" "$1" other
	fi
	second=$?
	wait "$first"
	first_rv=$?
	forget_pid "$first"
	echo "they ended with $first_rv and $second"
	[ "$first_rv" = 0 ] && [ "$second" = 0 ]
}
for mode in delete wal; do
	check "SQLite, $mode: a table" is "$mode" limit sqlite3 "$HERE/$mode.db" \
		"pragma journal_mode=$mode; create table t(a, b)"
	check "SQLite, $mode: two writers" both_insert "$mode"
	check "SQLite, $mode: all rows" is "$ROWS|$ROWS
ok" limit sqlite3 "$HERE/$mode.db" "select count(distinct a),
		count(*) - count(distinct a) from t; pragma integrity_check"
done

# ---- Python's own tests of the file system ----------------------------

# python_tests DIR RESULTS: what each of them came to. That some fail is for
# the next check.
python_tests() {
	results=$2
	mkdir "$1/python" || return 1
	set -- -C "$1/python" "TMPDIR=$1/python" /usr/bin/python3 -m test \
		--tempdir "$1/python" --timeout "$CALL_LIMIT" -v
	set -f
	for pattern in $LEFT_OUT; do
		set -- "$@" --ignore "$pattern"
	done
	set +f
	limit env "$@" test_os test_shutil test_mailbox test_fcntl \
		test_tempfile test_glob test_fileio >"$results.all" 2>&1
	sed -nE 's/^(test.* \.\.\. (ok|skipped|FAIL|ERROR)).*/\1/p' \
		"$results.all" | sort >"$results"
	grep -E -A 30 '^(FAIL|ERROR): ' "$results.all"
	grep '^Ran ' "$results.all"
	tail -n 3 "$results.all"
	[ "$(grep -c '^Ran ' "$results.all")" = 7 ]
}

# What passes in the ordinary directory passes in the mount, what is left out
# there is left out here.
python_says_the_same() {
	grep -vE ' \.\.\. (FAIL|ERROR)$' "$WORK/python.local" >"$WORK/python.good"
	[ "$(wc -l <"$WORK/python.good")" -gt 500 ] &&
		is "" comm -23 "$WORK/python.good" "$WORK/python.mount"
}
check "python's tests in an ordinary directory" python_tests "$LOCAL" \
	"$WORK/python.local"
check "and in the mount" python_tests "$HERE" "$WORK/python.mount"
check "come to the same" python_says_the_same

# ---- Stress -----------------------------------------------------------

# fio_says NAME DIR [OPTION...]
fio_says() {
	name=$1
	dir=$2
	shift 2
	limit env -C "$dir" fio --output="$WORK/fio.out" --name="$name" \
		--thread --rw=randwrite --verify=crc32c --verify_fatal=1 "$@"
	rv=$?
	cat "$WORK/fio.out"
	[ "$rv" = 0 ] && grep -q 'err= 0' "$WORK/fio.out"
}
fio_writes() {
	set -- --bs=3k-70k --size="$FIO_SIZE" --numjobs=2 --ioengine=psync
	mkdir "$HERE/fio" && fio_says blocks "$HERE/fio" --do_verify=1 "$@" &&
		fio_says blocks "$THERE/fio" --verify_only "$@"
}
fio_maps() {
	set -- --bs=4k --size=2m --ioengine=mmap
	fio_says mapped "$HERE/fio" --do_verify=1 "$@" &&
		fio_says mapped "$THERE/fio" --verify_only "$@"
}
check "fio verifies what it wrote, at two mounts" fio_writes
check "and through mappings" fio_maps
check "dbench" in_shell sh '
	mkdir -p "$1/dbench" &&
	dbench -t "$3" -D "$1/dbench" 4 >"$2" 2>&1 && grep ^Throughput "$2"' \
	"$HERE" "$WORK/dbench.out" "$STRESS_SECONDS"

# Those of its class "filesystem" that do something on a file system of this
# kind; not mknod, which makes devices.
STRESSORS="access chattr chdir chmod chown copy-file dentry dir dirdeep dirmany
	dnotify dup fallocate fcntl file-ioctl filename flock fpunch fsize fstat
	getdent handle hdd inode-flags inotify iomix link lease locka lockf
	lockofd open rename seek sendfile symlink sync-file touch utime xattr"
stresses() {
	set -- --iomix-bytes 32m --hdd-bytes 32m
	for stressor in $STRESSORS; do
		set -- "$@" "--$stressor" 1
	done
	mkdir -p "$HERE/stress" &&
		limit stress-ng --temp-path "$HERE/stress" --verify --metrics-brief \
			--timeout "${STRESS_SECONDS}s" "$@" >"$WORK/stress.out" 2>&1
	rv=$?
	grep -vE 'info:' "$WORK/stress.out"
	[ "$rv" = 0 ] && ! grep -E 'skipping|skipped: [1-9]' "$WORK/stress.out"
}
check "stress-ng" stresses
check "it leaves nothing behind" is "" limit ls -A "$HERE/stress"

# ---- The end ----------------------------------------------------------

check "all nodes stop" stop_cluster
consistent() {
	for number in $(seq "$NODES"); do
		"$HUFFCTL" check --data-dir "$WORK/d$number" || return 1
	done
}
check "what they keep is consistent" consistent

finish
