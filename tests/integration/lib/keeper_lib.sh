# shellcheck shell=sh
# Helpers for nodes with --keep-mount, whose NODE_PID is the keeper; source after
# lib.sh. The nodes run $PROGRAM, a link that a test can replace.

BUILT=$HUFFLERAFT
PROGRAM=$WORK/huffleraft
ln -s "$BUILT" "$PROGRAM"
HUFFLERAFT=$PROGRAM

# install_program FILE: replaces the program, as a package upgrade does.
install_program() {
	ln -sfn "$1" "$PROGRAM"
}

# install_script LINE: installs a script that runs LINE and then the daemon.
install_script() {
	printf '#!/bin/sh\n%s\nexec "%s" "$@"\n' "$1" "$BUILT" >"$WORK/script" &&
		chmod +x "$WORK/script" && install_program "$WORK/script"
}

# Installs a program that passes the check of a reload, and starts only after
# let_start.
hold_start() {
	rm -f "$WORK/go" "$WORK/held"
	install_script "[ -n \"\$HUFFLERAFT_KEEPER_CHECK\" ] ||
		until [ -e $WORK/go ]; do : >$WORK/held; sleep 0.02; done"
}
let_start() {
	install_program "$BUILT" && : >"$WORK/go"
}

# Prints the process ID of the daemon, which has locked the data directory.
daemon_pid() {
	cat "$DATA/LOCK"
}

# Kills the daemon, and waits until it is gone.
crash_daemon() {
	crashed=$(daemon_pid)
	kill -KILL "$crashed" && poll not test -e "/proc/$crashed"
}

reload() {
	limit "$HUFFCTL" reload "$@"
}

# logged N EVENT: succeeds if the node's log has that event N times.
logged() {
	[ "$(grep -c " $2 " "$NODE_LOG")" = "$1" ]
}

is_dead() {
	fails_with "not connected|connection abort" limit stat "$1/.status"
}

# in_background NAME SCRIPT [ARGUMENT...]: runs a shell script. Its output goes to
# $WORK/NAME.out, and its exit status to $WORK/NAME.status.
in_background() {
	job=$WORK/$1
	script=$2
	shift 2
	rm -f "$job.status"
	: >"$job.out"
	(
		in_shell sh "$script" "$@" >>"$job.out" 2>&1
		echo "$?" >"$job.status"
	) &
	track_pid "$!"
}

# job_ends NAME STATUS [PATTERN]: waits for the script, and checks its result.
job_ends() {
	poll test -s "$WORK/$1.status" && cat "$WORK/$1.out" &&
		is "$2" cat "$WORK/$1.status" &&
		{ [ $# = 2 ] || grep -q "$3" "$WORK/$1.out"; }
}

# job_says NAME PATTERN: waits for that output.
job_says() {
	poll grep -q "$2" "$WORK/$1.out"
}
