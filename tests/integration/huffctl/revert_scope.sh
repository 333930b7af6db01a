#!/bin/sh
#
# Tests a revert of a few changes in a large tree, which compares only the paths that
# the events name, and the changes that reach a file without an event for its path.
#
# Usage: revert_scope.sh [SEED ROUNDS]

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/background_lib.sh"

need_fuse
[ "$(id -u)" = 0 ] || skip_all "it needs root"
FILES=200

EXCHANGE='exchange() { python3 -Sc "import ctypes, os, sys
sys.exit(ctypes.CDLL(None).renameat2(-100, os.fsencode(sys.argv[1]), -100, os.fsencode(sys.argv[2]), 2))" "$@"; }'

change() {
	in_shell sh "$EXCHANGE; set -e; cd \"\$1\"; $1" "$MNT/top"
}

requests() {
	limit awk '/fuse_ops_total\{/ { n += $2 } END { print n }' "$MNT/.metrics"
}

# Prints all that a revert restores. Hard links share the first of their paths.
describe() {
	in_shell sh 'cd "$1" && find . -printf "%p %y %m %T@ %l %i\n" | sort |
		awk "{ \$NF = \$NF in first ? first[\$NF] : first[\$NF] = \$1 } 1" &&
		grep -r "" a b && getfattr -Rhd .' "$MNT/top"
}

# restores SCRIPT: a revert takes the script's changes back. Sets $COST, in requests.
restores() {
	describe >"$WORK/wanted" && revision=$(limit cat "$MNT/.revision") && change "$1" &&
		before=$(requests) && ctl revert --yes --to "$revision" "$MNT/top" &&
		COST=$(($(requests) - before)) && describe | diff "$WORK/wanted" -
}

restores_cheaply() {
	restores "$1" && echo "$COST requests" && [ "$COST" -lt $((5 * FILES)) ]
}

# refuses_after SCRIPT LATE: runs LATE when the revert of SCRIPT has read the events.
refuses_after() {
	describe >"$WORK/wanted" && revision=$(limit cat "$MNT/.revision") && change "$1" || return
	background revert strace -f -P "$MNT/.ctl/log" -e inject=close:signal=STOP:when=1 \
		"$HUFFCTL" revert --yes --to "$revision" "$MNT/top"
	prints revert "stopped by SIGSTOP" && change "$2" &&
		kill -CONT "$(sed -n 's/^.pid *\([0-9]*\).*stopped by.*/\1/p' "$WORK/revert.out")" &&
		exits revert 75 && prints revert "was moved or removed meanwhile"
}

# random_script SEED: prints some changes, of which many fail.
random_script() {
	python3 -c 'import random, sys
random.seed(sys.argv[1])
paths = "a a/f a/g a/sub a/sub/f b b/f b/new b/sub ../out ../out/f".split()
for i in range(random.randint(1, 8)):
    print(random.choice(["echo {n} >{0}", "echo {n} >>{0}", "rm -rf {0}", "mkdir -p {0}",
        "mv -T {0} {1}", "ln -fT {0} {1}", "ln -sT x {0}", "chmod 700 {0}", "cp -aT {0} {1}",
        "exchange {0} {1}", "setfattr -n user.x -v {n} {0}"]).format(*random.sample(paths, 2), n=i), "|| :")' "$1"
}

mkdir -p "$WORK/top/a/sub" "$WORK/top/b" "$WORK/top/many"
(cd "$WORK/top" && seq -f many/%g "$FILES" | xargs touch &&
	for file in a/f a/g a/sub/f b/f; do echo "$file" >"$file"; done)
must "the node starts" start_node --inotify
must "the tree is imported" ctl import "$WORK/top" "$MNT/top"

check "an edit is reverted without a look at the other files" restores_cheaply 'echo x >a/sub/f'
check "new and removed entries of a large directory are reverted cheaply" restores_cheaply \
	'rm many/7; touch many/new; mv many/8 many/9; chmod 700 many'
check "removed, created and replaced directories are reverted cheaply" restores_cheaply \
	'rm -r a b; mkdir -p b/new/deep; echo x >b/new/deep/f; echo x >a'
check "an edit beside changes elsewhere is reverted cheaply" restores_cheaply \
	'mkdir ../out; echo x >../out/f; mv ../out/f ../out/g; echo x >b/f'
check "a revert refuses if a directory is replaced after it has read the events" \
	refuses_after 'echo x >a/f' 'mv a ../replaced; mkdir a'
must "the refused revert is repeated" ctl revert --yes --to "$revision" "$MNT/top"
check "the replaced directory has all its entries again" eval 'describe | diff "$WORK/wanted" -'
check "a renamed directory gets all its entries back" restores 'mv a c; echo x >c/f'
check "a renamed parent is put back" restores 'mv ../top ../moved; mkdir ../top'
must "a file outside gets a link inside" change 'echo old >../first; ln ../first a/linked'
check "an edit through a link outside is reverted" restores 'echo new >../first; rm ../first'
must "a file in another directory gets a link inside" change 'ln -f ../out/g a/linked'
check "such an edit is reverted after its directory was renamed" restores \
	'mv ../out ../other; echo new >../other/g'
must "that file gets its link again" change 'ln -f ../other/g a/linked; touch ../file'
check "such an edit is reverted after its directory was exchanged" restores \
	'exchange ../file ../other; echo newer >../file/g'
check "a directory that was exchanged with a file is put back" restores \
	'echo x >a/sub/f; exchange b/f a'
must "two files are equal" change 'cp -p a/f a/equal; rm a/linked'
check "equal files that were linked are separated" restores 'ln -f a/f a/equal'

must "a database has a live journal" change 'head -c 512 /dev/zero >db; echo x >db-wal'
check "an unchanged journal does not stop the revert of its database" restores_cheaply \
	'echo x >>db'

for seed in $(seq "${1:-1}" $((${1:-1} + ${2:-20} - 1))); do
	check "the random changes of seed $seed are reverted" restores "$(random_script "$seed")"
done
check "the node stops" stop_node
finish
