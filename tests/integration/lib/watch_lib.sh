# shellcheck shell=sh
# Reads .watch at the nodes of a cluster; source after cluster_lib.sh.

# watch_case CASE I J [ARGUMENT...]: runs a case of watch.py, which watches at
# node I and makes changes at node J.
watch_case() {
	name=$1 watched=$WORK/m$2 changed=$WORK/m$3
	shift 3
	limit python3 "$(dirname "$0")/../lib/watch.py" "$name" "$watched" \
		"$changed" "$@"
}

# follow I [COMMAND...]: copies node I's .watch to $WORK/linesI in the
# background, with cat or the command. Returns once the file is open.
follow() {
	number=$1
	shift
	[ "$#" != 0 ] || set -- cat
	rm -f "$WORK/lines$number"
	"$@" <"$WORK/m$number/.watch" >"$WORK/lines$number" \
		2>"$WORK/errors$number" &
	READER=$!
	track_pid "$READER"
	poll test -e "$WORK/lines$number"
}

# reports I LINE: waits until that is the last line from node I.
reports() {
	poll is "$2" tail -n 1 "$WORK/lines$1" >/dev/null || {
		tail "$WORK/lines$1"
		return 1
	}
}

revision_at() {
	limit cat "$WORK/m$1/.revision"
}

# first_line_from I REVISION: resumes at node I and prints the first line.
first_line_from() {
	in_shell sh 'exec 3<>"$1/.watch" && echo "from $2" >&3 &&
		read -r line <&3 && printf "%s\n" "$line"' "$WORK/m$1" "$2"
}

# Writes so much at node 1 that an absent node needs a snapshot.
outrun_the_log() {
	head -c 1M /dev/urandom >"$WORK/value" &&
		in_shell sh 'for _ in $(seq 200); do cp "$1" "$2" || exit; done' \
			"$WORK/value" "$WORK/m1/large"
}
