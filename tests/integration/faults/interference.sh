#!/bin/sh
#
# Lets an account exchange its directories for links while root's tools work in them.
# Nothing outside may be created, removed, changed or listed. interference.py has
# the scenarios of huffctl.
#
# Usage: interference.sh [SCENARIO...]      The default is all; see the end.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/deploy_lib.sh"
. "$(dirname "$0")/../lib/mirror_lib.sh"

CALL_LIMIT=$TEST_TIMEOUT # One call runs huffctl up to a hundred times.
OUTSIDE=$WORK/outside
AS_ACCOUNT="setpriv --reuid 65534 --regid 65534 --clear-groups"

# pulls_after SCRIPT: the account runs the script in its directory once the next rsync has started.
pulls_after() {
	echo "cd $WORK/account && $AS_ACCOUNT sh -c '$1'" >"$WORK/before_pull"
	shared 'echo >>changed'
	poll test ! -e "$WORK/before_pull"
}

# The watcher reports in order, so the test's own event must be its first.
is_untouched() {
	mkdir "$OUTSIDE/end" && exits watcher 0 && rmdir "$OUTSIDE/end" && grep 'ISDIR end$' "$WORK/watcher.out"
}

watch_outside() {
	background watcher inotifywait "$OUTSIDE" "$OUTSIDE/.huffleraft-mirror/work/new"
	must "the directory outside is watched" prints watcher established
}

mirror() {
	SRC=$WORK/m1/web
	must "the subtree is created" limit mkdir "$SRC"
	shared "mkdir dir ../next && echo 1 >dir/file && cp -p dir/file ../next && ln -s $OUTSIDE link"
	shared 'chown -R 65534 dir ../next && chown 65534 .'
	mkdir -p "$OUTSIDE/.huffleraft-mirror/work/new"
	must "an equal file is outside" limit cp -p "$SRC/dir/file" "$OUTSIDE"
	install -d -o 65534 "$WORK/account" && ln -s account/web "$WORK/web" && mkdir "$WORK/account/web"
	imitate_ssh
	install_mirror OFFER_PERIOD=0.2
	serves n1 "$SRC"
	follow web n1
	must "the subtree is mirrored" reaches web "$SRC"

	watch_outside
	rm -rf "$WORK/web/.huffleraft-mirror/basis" # As after an upgrade.
	must "the copy gets a link" pulls_after "cd web/current && mv dir moved && ln -s $OUTSIDE dir"
	must "the change arrives" reaches web "$SRC"
	check "mirror: a link in the current copy is not followed" is_untouched

	watch_outside
	must "the mirror pauses" freeze "$(cat "$WORK/web.job")"
	shared 'rm link && mv ../next link'
	send web CONT
	must "a directory replaces the link" reaches web "$SRC"
	check "mirror: a former link of the subtree is not followed" is_untouched

	watch_outside
	ln -sfT account/moved "$WORK/web"
	must "its directory becomes a link" pulls_after "mv web moved && ln -s $OUTSIDE web"
	check "mirror: it goes on in its renamed directory" reaches web "$SRC"
	check "mirror: a link in place of its directory is not followed" is_untouched
	check "mirror: only root can enter the basis" is 700 stat -c %a "$WORK/web/.huffleraft-mirror/basis"
	must "the mirror stops" unfollow web
}

[ $# != 0 ] || set -- snapshot_save snapshot_rotate leave import_source import_closed import_target \
	revert undo deploy_directory deploy_candidate deploy_closed_file deploy_closed_tree \
	deploy_saved_link deploy_rollback deploy_sticky_parent deploy_remove deploy_busy mirror
must "a node starts" start_cluster 1
for name; do
	if [ "$name" = mirror ]; then
		mirror
	else
		check "$name: the account reaches nothing of root's at any step" \
			limit python3 -B "$(dirname "$0")/interference.py" "$WORK/m1" "$WORK/local" "$name"
		tail -n 1 "$OUTPUT" | sed 's/^/# /'
	fi
done
must "the node stops" stop_cluster
finish
