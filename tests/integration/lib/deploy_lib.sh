# shellcheck shell=sh
# Helpers for the tests of huffctl deploy; source after cluster_lib.sh.
#
# Each scenario has its own source $SRC in the mount of node 1, and its own directory $DIR.
# The check rejects a tree in which a file has the word "typo", and the reload fails for "fatal".

need_fuse
[ "$(id -u)" = 0 ] || skip_all "a deployment needs root"
[ "$PPID" = 1 ] || skip_all "it changes /etc, so it needs isolated.sh"

. "$(dirname "$0")/../lib/background_lib.sh"

umask 022
chmod 755 "$WORK"
mkdir "$WORK/etc" "$WORK/local"
must "/etc is copied" cp -a /etc/alternatives /etc/ld.so.cache /etc/passwd /etc/group "$WORK/etc"
must "the test has its own /etc" mount --bind "$WORK/etc" /etc

select_scenario() {
	NAME=$1 SRC=$WORK/m1/$1 DIR=$WORK/local/$1
	CHECK="! grep -r typo ."
	RELOAD="echo >>$WORK/$1.reloads; ! grep -rh fatal ."
}

create_source() {
	select_scenario "$1"
	must "the source of $1 is created" limit mkdir "$SRC"
	shared 'mkdir sub && echo 1 >a && echo 1 >b && echo 1 >sub/c'
}

# scenario NAME: runs the function of that name.
scenario() {
	create_source "$1"
	"$1"
	must "the deployment of $1 is removed" deploy remove "$DIR" --mount "$WORK/m1"
}

# shared SCRIPT, locally SCRIPT: change the source, or the directory.
shared() {
	must "in the source: $1" in_shell sh "cd '$SRC' && $1"
}
locally() {
	must "in the directory: $1" in_shell sh "mkdir -p '$DIR' && cd '$DIR' && $1"
}

deploy() {
	limit "$HUFFCTL" deploy "$@"
}

add() {
	deploy add --yes "$SRC" "$DIR" --check "$CHECK" --reload "$RELOAD" "$@"
}

once() {
	deploy run --once "$SRC" "$DIR" --check "$CHECK" --reload "$RELOAD" "$@"
}

# in_turn I [OPTION...]: makes an attempt with --one-at-a-time, from node I to $DIR.I.
in_turn() {
	member=$1
	shift
	deploy run --once "$WORK/m$member/$NAME" "$DIR.$member" --reload "$RELOAD" --one-at-a-time "$@"
}

# follow I DIRECTORY [OPTION...]: starts the job dI, which deploys from node I.
follow() {
	member=$1
	shift
	background "d$member" "$HUFFCTL" deploy run "$WORK/m$member/$NAME" \
		--check "$CHECK" --reload "$RELOAD" "$@"
}

# state [TIME]: prints the status on node 1.
state() {
	deploy status --mount "$WORK/m1" --timeout "${1:-50s}"
}

is_deployed() {
	limit diff -r --no-dereference "$SRC" "$DIR"
}

reloads() {
	wc -l <"$WORK/$NAME.reloads"
}

# listing DIRECTORY: prints all that a deployment can change.
listing() {
	(cd "$1" && find . -printf '%p %y %m %U %l\n' -type f -exec cksum {} + | sort)
}
