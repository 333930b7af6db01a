#!/bin/sh
#
# Restarts a node as its unit does, beside programs in other mount namespaces. Those whose
# mount can return must wait for it. The others must exit, and doctor must name the rest.
#
# Usage: stranded.sh restart|stop     stop: the node unmounts before it starts again

# shellcheck disable=SC2016 # The inner shells expand their scripts.
. "$(dirname "$0")/../lib/lib.sh"
need_fuse
[ "$(id -u)" = 0 ] || skip_all "this needs root"
. "$(dirname "$0")/../lib/keeper_lib.sh"

SIGNAL=TERM
[ "$1" = stop ] || SIGNAL=INT
# shellcheck disable=SC2034 # lib.sh uses it.
NODE_PREFIX="env --default-signal=INT NOTIFY_SOCKET=@nobody"
MNT=$WORK/shared/kv
STRANDED="cannot return"
NO_FUSE="mount -t tmpfs none /dev; mknod -m 666 /dev/null c 1 3"
export HUFFCTL MNT WORK

# Each place has a propagation, a script that arranges its mounts, and the mount's path.
# The last three imitate ReadWritePaths=, BindPaths= and a container's volume.
place() {
	propagation=slave script=: path=$MNT
	case $1 in
	host) propagation=unchanged ;;
	sandbox) ;;
	parent) script="mount --rbind $WORK/shared $WORK/other; $NO_FUSE" path=$WORK/other/kv ;;
	pinned) script='mount --bind "$MNT/app" "$MNT/app"' ;;
	bound) script='mount --bind "$MNT" "$WORK/other"' path=$WORK/other ;;
	volume) propagation=private script=$NO_FUSE ;;
	esac
}

# Like in_background, for a job that lasts as long as the test.
start_job() (
	# shellcheck disable=SC2034 # lib.sh uses it.
	CALL_LIMIT=$TEST_TIMEOUT
	in_background "$@"
)

# run_in PLACE JOB SCRIPT: the script finds the mount in $0.
run_in() {
	place "$1"
	start_job "$1-$2" 'exec unshare --mount --propagation "$1" sh -ec "$2" "$3"' \
		"$propagation" "$script; $3" "$path"
}

is_waiting() {
	ctl_here locks | grep -F "$1.lock" | grep waits
}

start_programs() {
	run_in "$1" watch 'exec "$HUFFCTL" watch --wait "$0/app" -- cat "$0/app/value"'
	run_in "$1" lock "exec \"\$HUFFCTL\" lock \"\$0/$1.lock\" -- echo leading"
	run_in "$1" deploy "exec \"\$HUFFCTL\" deploy run \"\$0/app\" \"\$WORK/$1-copy\""
	run_in "$1" idle 'echo $$; exec sleep 600'
}

programs_run() {
	job_says "$1-idle" '^[0-9]' && job_says "$1-watch" old && poll holds "$WORK/$1-copy/value" old &&
		poll is_waiting "$1"
}

# hold_lock PLACE: keeps that place's huffctl lock waiting until the node stops.
hold_lock() {
	start_job "$1-holder" 'exec flock "$1" sh -c "echo locked; exec sleep 600"' "$MNT/$1.lock"
	job_says "$1-holder" locked
}

dead_mounts() {
	doctor_output ctl_here doctor | sed -n 's/^note .*still have a dead mount: //p' | sed 's/ ([^)]*)//g'
}

RETURNING="host sandbox parent"
LOST="pinned bound volume"
mkdir "$WORK/shared" "$WORK/other"
track_mount "$WORK/shared"
must "the mount point's parent is shared" mount --make-shared -t tmpfs none "$WORK/shared"
mkdir "$MNT"
must "a node starts" start_node --keep-mount
must "it has a value" in_shell sh 'mkdir "$1/app" && echo old >"$1/app/value"' "$MNT"
for where in $RETURNING $LOST; do
	must "a lock is held for $where" hold_lock "$where"
	start_programs "$where"
done
for where in $RETURNING $LOST; do
	must "programs run in $where" programs_run "$where"
done
run_in pinned late 'echo waiting; until [ -e "$WORK/go" ]; do sleep 0.05; done
	exec "$HUFFCTL" watch --wait "$0/app"'
must "a sandbox will start a watch later" job_says pinned-late waiting
check "doctor finds no dead mount beside a node that has not restarted" is "" dead_mounts

must "the node stops" kill -s "$SIGNAL" "$NODE_PID"
must "it exits" ends_with 0
for where in $RETURNING; do
	must "the watch in $where has noticed" job_says "$where-watch" offline
done
must "the node starts again" start_node --keep-mount
must "the value changes" in_shell sh 'echo new >"$1/app/value"' "$MNT"

for where in $LOST; do
	for program in watch lock deploy; do
		check "huffctl $program exits in $where" job_ends "$where-$program" 1 "$STRANDED"
	done
done
: >"$WORK/go"
check "a watch that starts on a stranded mount exits" job_ends pinned-late 1 "$STRANDED"
for where in $RETURNING; do
	check "a watch in $where goes on" job_says "$where-watch" new
	check "a deployment in $where goes on" poll holds "$WORK/$where-copy/value" new
	check "a waiter in $where gets the lock" job_ends "$where-lock" 0 leading
done
# Otherwise doctor would wait for the reports of the deployments that have exited.
must "the deployments are unregistered" limit rm -rf "$MNT/.huffctl-deploy"
EXPECTED=$(for where in $LOST; do cat "$WORK/$where-idle.out"; done | sort -n | paste -sd , | sed 's/,/, /g')
check "doctor names exactly the processes with a dead mount" poll is_same "$EXPECTED" dead_mounts

finish
