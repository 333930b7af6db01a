#!/bin/sh
#
# Tests how a reload is requested, checked and refused, what happens if the new
# program then fails, and the restart that systemd asks for.
#
# Usage: reload_checks.sh [nosymfollow RELEASE]     only: such a mount is upgraded

# shellcheck disable=SC2016 # The inner shells expand their scripts.
. "$(dirname "$0")/../lib/lib.sh"
need_fuse
. "$(dirname "$0")/../lib/cluster_lib.sh"
. "$(dirname "$0")/../lib/release_lib.sh"
. "$(dirname "$0")/../lib/keeper_lib.sh"

[ "$(id -u)" = 0 ] || skip_all "only root has a mount table of its own"
CONF=$WORK/conf
: >"$CONF"

start() {
	start_node --keep-mount --config "$CONF" --request-timeout 60s "$@"
}
is_left_alone() {
	exits_with 5 "restart it" reload --mount "$MNT" &&
		exits_with 5 "restart it" reload "$NODE_PID" &&
		in_shell sh 'echo value >"$1/key"' "$MNT" && logged 0 stopping
}

if [ "${1:-}" = nosymfollow ]; then
	select_release "$2"
	must "the release is built" build_release
	install_program "$OLD"
	echo "options = nosymfollow" >"$CONF"
	must "the release starts" start
	install_program "$BUILT"
	check "a mount with nosymfollow is upgraded by a reload" reload
	check "the new program reloads with nosymfollow" reload
	: >"$CONF"
	check "a reload that drops nosymfollow is refused" exits_with 2 "needs a new mount" reload
	echo "options = nosymfollow" >"$CONF"
	install_program "$OLD"
	check "a mount with nosymfollow is downgraded by a reload" reload
	finish
fi

must "a node starts without a keeper" start_node
check "a reload leaves it alone" is_left_alone
check "it stops" stop_node
check "a process ID must be a number" exits_with 2 "process ID" reload 1x

# ---- Requests -----------------------------------------------------------------

must "a node starts with a keeper" start
echo "max-value-bytes = 10" >"$CONF"
check "it reloads" reload
check "the new setting applies" fails_with "too large" \
	in_shell bash 'echo 0123456789 >"$1/big"' "$MNT"
: >"$CONF"
cp "$BUILT" "$WORK/copy"
install_program "$WORK/copy"
check "it reloads by its process ID" reload "$NODE_PID"
check "the installed program runs" is "$WORK/copy" readlink "/proc/$(daemon_pid)/exe"
install_program "$BUILT"
check "all its processes get SIGHUP" kill -HUP "$(daemon_pid)" "$NODE_PID"
check "that reloads too" poll logged 3 reloading
in_background first '"$1" reload "$2"' "$HUFFCTL" "$NODE_PID"
check "two more requests overlap with that" reload "$NODE_PID"
check "both succeed" job_ends first 0
check "each had its own reload" logged 5 reloading
reload_as_nobody() {
	as_nobody /proc/self/fd/3 reload "$NODE_PID" 3<"$HUFFCTL"
}
check "another user may not reload" exits_with 77 "only root" reload_as_nobody

# ---- Refusals -----------------------------------------------------------------

# refuses_setting LINE MESSAGE
refuses_setting() {
	echo "$1" >"$CONF"
	exits_with 2 "$2" reload
}
check "an unknown key is refused" refuses_setting "nonsense = 1" "unknown key"
check "a reload with a missing token is refused" \
	refuses_setting "cluster-token-file = $WORK/none" "$WORK/none"
check "a reload with another mount flag is refused" \
	refuses_setting "options = noexec" "'options' needs a new mount"
check "a reload that adds nosymfollow is refused" \
	refuses_setting "options = nosymfollow" "'nosymfollow' needs a new mount"
check "a reload that adds a cache is refused" refuses_setting "options = cache=5" "'cache' needs a new mount"
check "a reload that drops inotify is refused" refuses_setting "inotify = false" "'inotify' needs a new mount"
python3 -c 'import signal, socket, sys
with socket.create_server(("127.0.0.1", int(sys.argv[1]))):
    open(sys.argv[2], "w").close()
    signal.pause()' "$((BASE_PORT + 1))" "$WORK/listening" &
track_pid "$!"
check "another program listens" poll test -e "$WORK/listening"
check "its port is refused" \
	refuses_setting "metrics-listen = $(address_of 1)" "already in use"
: >"$CONF"
install_program "$WORK/none"
check "a missing program is refused" exits_with 2 "No such file" reload
install_program /bin/true
check "a reload into another program is refused" exits_with 2 "no answer" reload
# is_too_old OFFSET MESSAGE: raises a version in struct keeper_page before the
# check, as a daemon of a later release would. The offsets must never change.
is_too_old() {
	install_script "printf c | dd of=/dev/fd/\$HUFFLERAFT_KEEPER_CHECK \\
		bs=1 seek=$1 conv=notrunc status=none" && exits_with 2 "$2" reload
}
check "a program that cannot read the saved state is refused" is_too_old 64 "cannot take over"
check "a program that cannot read the cluster's data is refused" \
	is_too_old 68 "does not support cluster version 99"
install_program "$BUILT"
check "the daemon has gone on" logged 5 reloading
check "it serves" holds "$MNT/key" value

# ---- A new program that passes the check, and then fails ------------------------

install_script '[ -n "$HUFFLERAFT_KEEPER_CHECK" ] || exit 4'
check "the failure is reported" exits_with 1 "the reload failed" reload
check "the keeper exits with its status" ends_with 4
check "calls fail" is_dead "$MNT"

install_program "$BUILT"
must "a node has a short timeout" start --request-timeout 1s
hold_start
check "a slow reload fails" exits_with 1 "exceeded the request timeout" reload "$NODE_PID"
check "calls do not wait for it" is_dead "$MNT"
let_start
check "the node mounts again" poll holds "$MNT/key" value
check "this node stops" stop_node

# The daemon gets its channel at the deadline, and is ready before it is killed.
must "another has the same timeout" start --request-timeout 1s
strace -p "$NODE_PID" -e inject=sendmsg:delay_enter=1s:when=2 \
	-e inject=kill:delay_enter=500ms 2>"$WORK/trace" &
tracer=$!
track_pid "$tracer"
check "its keeper is slowed down" poll grep -q attached "$WORK/trace"
check "a reload fails or keeps the mount" \
	eval '! reload "$NODE_PID" || ! grep SIGKILL "$WORK/trace"'
kill "$tracer"
check "the node serves" poll holds "$MNT/key" value
check "this node stops" stop_node

# ---- Requests before the daemon serves ------------------------------------------

check "a node starts again" start
hold_start
check "it crashes" crash_daemon
check "its recovery is slow" poll test -e "$WORK/held"
in_background early '"$1" reload "$2"' "$HUFFCTL" "$NODE_PID"
let_start
check "a reload follows the recovery" job_ends early 0

# ---- A witness ------------------------------------------------------------------

witness_joins() {
	"$HUFFLERAFT" -f --keep-mount --witness --name w --data-dir "$WORK/witness" \
		--listen "$(address_of 2)" --join "$ADDRESS" 2>"$WORK/witness.log" &
	witness=$!
	track_pid "$witness"
	poll has_voters 2
}
has_voters() {
	is "yes, $1 of $1 voters reachable" status_of quorum
}
check "a witness joins" witness_joins
check "it reloads" reload "$witness"
check "it crashes" kill -KILL "$(cat "$WORK/witness/LOCK")"
check "it votes again" in_shell sh 'echo new >"$1/key"' "$MNT"
check "the witness is removed" limit "$HUFFCTL" member remove w
check "it stops" kill "$witness"
check "that node stops" stop_node

# ---- The restart of a unit ------------------------------------------------------

export NOTIFY_SOCKET="$WORK/supervisor"
NODE_PREFIX="env --default-signal=INT" # The shell ignores it for its jobs.
must "a node starts under a supervisor" start
check "it gets the signal for a restart" kill -INT "$NODE_PID"
check "it exits with 0" ends_with 0
check "the directory does not appear empty" is_dead "$MNT"
check "the next start replaces the mount" start
check "a stop" stop_node
check "unmounts" not is_mounted "$MNT"

finish
