# shellcheck shell=sh
# shellcheck disable=SC2034 # The tests and lib.sh use these variables.
# Wrong clocks and busy files for tests of the history; source after
# cluster_lib.sh.

DAY=86400

# Gives each node a time of day of its own.
need_own_clocks() {
	[ -z "$SANITIZER" ] || skip_all "a library cannot be preloaded under a sanitizer"
	NODE_PRELOAD=$TOOLS/clockjump.so
}

prefix_of() {
	echo "env CLOCKJUMP=$WORK/clock$1"
}

# set_clock_error I SECONDS: takes effect also while node I runs.
set_clock_error() {
	ln -sfn -- "$2" "$WORK/clock$1"
}

# lead_with_clock_error I SECONDS
lead_with_clock_error() {
	set_clock_error "$1" "$2" &&
		in_shell sh 'echo "$2" >"$1/.leader"' "$WORK/m$1" "n$1" &&
		node_becomes "$1" leader
}

# sqlite_commits FILE COUNT
sqlite_commits() {
	{
		echo 'create table if not exists t (n, note);'
		seq "$2" | sed 's/.*/insert into t values (&, hex(randomblob(8)));/'
	} | limit sqlite3 -bail "$1"
}

history_at_most() {
	[ "$(status_field 1 history-bytes)" -le "$1" ]
}
