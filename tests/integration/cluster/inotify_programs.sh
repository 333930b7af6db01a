#!/bin/sh
#
# Tests -o inotify with incron and lsyncd, and the manual's advice for drop
# folders and mirrors.
#
# Usage: inotify_programs.sh [OPTIONS]    further mount options

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/inotify_lib.sh"
. "$(dirname "$0")/../lib/background_lib.sh"

[ "$(id -u)" = 0 ] || skip_all "incrond needs root"
for program in incrond lsyncd; do
	command -v "$program" >/dev/null || skip_all "$program is not installed"
done
must "two nodes start" start_cluster 2 -o "inotify,${1:-}"
must "directories are created" on_node 1 'mkdir upload drop tree'

# is_watching NAME PATH: succeeds once the program has a watch on the path.
is_watching() {
	grep -qs "^inotify.* ino:$(printf %x "$(limit stat -c %i "$2")") " \
		"/proc/$(cat "$WORK/$1.job")/fdinfo/"*
}

# ---- incron -------------------------------------------------------------

mkdir "$WORK/tables" "$WORK/no_tables"
cat >"$WORK/incron.conf" <<END
system_table_dir = $WORK/tables
user_table_dir = $WORK/no_tables
lockfile_dir = $WORK
END
cat >"$WORK/record" <<END
#!/bin/sh
echo "\$1 \$2 \$(wc -l <"$M2/drop/\$2")" >>"$WORK/runs"
END
chmod +x "$WORK/record"
echo "$M2/drop IN_MOVED_TO,IN_CLOSE_WRITE $WORK/record \$% \$#" >"$WORK/tables/drop"
: >"$WORK/runs"
background incron incrond --foreground --config="$WORK/incron.conf"
check "incron watches a drop folder" poll is_watching incron "$M2/drop"

# upload PATH: writes five lines slowly, through one descriptor.
upload() {
	on_node 1 "for i in 1 2 3 4 5; do echo \$i; sleep 0.2; done >$1"
}

runs_for() {
	grep " $1 " "$WORK/runs" | sort | paste -s -d ';'
}

check "a file is uploaded into it" upload drop/direct
check "the rule runs before the end" grep "CLOSE_WRITE direct [1-4]" "$WORK/runs"
check "a file is uploaded elsewhere" upload upload/moved
check "it is moved in" on_node 1 'mv upload/moved drop'
check "each rule runs once, on the whole file" \
	poll is "IN_CLOSE_WRITE moved 5;IN_MOVED_TO moved 5" runs_for moved
check "a file is uploaded under another name" upload drop/part
check "it is renamed" on_node 1 'mv drop/part drop/renamed'
check "each rule runs once for the new name" \
	poll is "IN_CLOSE_WRITE renamed 5;IN_MOVED_TO renamed 5" runs_for renamed
check "no further run has followed" \
	is "IN_CLOSE_WRITE moved 5;IN_MOVED_TO moved 5" runs_for moved
check "incron stops" ends_on incron TERM 0

# ---- Mirrors ------------------------------------------------------------

# mirrors SCRIPT: runs it in node 1's tree, and waits until the mirror is equal.
mirrors() {
	on_node 1 "cd tree && $1" &&
		poll limit diff -r --no-dereference "$M1/tree" "$WORK/mirror"
}

background lsyncd lsyncd -nodaemon -delay 1 -rsync "$M2/tree" "$WORK/mirror"
check "lsyncd starts" prints lsyncd 'Startup of .* finished'
check "it copies a new tree" mirrors 'mkdir -p a/b && echo 1 >a/b/f && ln -s a l'
check "it follows a write" mirrors 'echo 22 >a/b/f'
check "lsyncd follows sed -i" mirrors 'sed -i s/22/333/ a/b/f'
check "a renamed file" mirrors 'mv a/b/f a/g'
check "a replaced link" mirrors 'ln -sfn a/b l'
check "a renamed directory" mirrors 'mv a c'
check "a file in that directory" mirrors 'echo 4 >c/b/h'
check "a removal" mirrors 'rm -r c/b'
send lsyncd KILL

# lsyncd would miss this rename.
background rsync "$HUFFCTL" watch "$M2/tree" -- \
	rsync -a --delete "$M2/tree/" "$WORK/mirror"
background poller python3 -c \
	'import os, sys, time
while True: os.path.exists(sys.argv[1]); time.sleep(0.001)' "$M2/tree/d"
check "huffctl watch with rsync copies a file" mirrors 'echo 5 >c/i'
check "it follows a renamed directory that a program polls" mirrors 'mv c d'
check "the copy follows a file in the renamed directory" mirrors 'echo 6 >d/j'
send poller KILL
send rsync KILL

check "no event was lost" not has_logged " warning inotify-lost " 2
check "the nodes stop" stop_cluster
finish
