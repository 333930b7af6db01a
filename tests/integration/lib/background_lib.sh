# shellcheck shell=sh
# Runs programs that keep running, such as huffctl watch; source after lib.sh.

# background NAME COMMAND...: starts a program with its output in $WORK/NAME.out.
# It leads a process group, so that the cleanup also kills its children.
background() {
	job=$WORK/$1
	shift
	: >"$job.out"
	setsid env --default-signal "$@" >>"$job.out" 2>&1 &
	echo "$!" >"$job.job"
	track_pid "$!"
}

# prints NAME PATTERN: waits until the program has printed a matching line.
prints() {
	poll grep -qE -- "$2" "$WORK/$1.out" || {
		cat "$WORK/$1.out"
		return 1
	}
}

# send NAME SIGNAL
send() {
	kill "-$2" "$(cat "$WORK/$1.job")"
}

# exits NAME STATUS: waits until the program exits and expects that status.
exits() {
	job_pid=$(cat "$WORK/$1.job")
	poll has_ended "$job_pid" || return 1
	wait "$job_pid"
	job_status=$?
	untrack_pid "$job_pid"
	cat "$WORK/$1.out"
	echo "exit status $job_status, expected $2"
	[ "$job_status" = "$2" ]
}

# ends_on NAME SIGNAL STATUS: signals the program and expects that status.
ends_on() {
	send "$1" "$2" && exits "$1" "$3"
}
