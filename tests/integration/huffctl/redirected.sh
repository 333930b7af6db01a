#!/bin/sh
#
# Checks that a command that prints a token or all files closes its output file to others.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/setup_lib.sh"

need_fuse
umask 022
M1=$(mount_of 1)
FILE=$WORK/redirected

# mode_after MODE ARGUMENT...: appends huffctl's output to a file with that mode and an earlier line.
mode_after() {
	rm -f "$FILE" && echo earlier >"$FILE" && chmod "$1" "$FILE" && shift &&
		ctl "$@" >>"$FILE" && stat -c %a "$FILE"
}

check_modes() {
	check "$1 closes its output to others" is 640 eval "mode_after 644 $2"
	check "$1 keeps the mode of a prepared file" is 660 eval "mode_after 660 $2"
}

must "a cluster is created" init_node 1
check "init closes its output to others" is 640 stat -c %a "$WORK/line"
check_modes invite 'invite --mount "$M1"'
check_modes "snapshot save" 'snapshot save --mount "$M1" -'
check "snapshot save leaves stdout alone if it writes a named file" \
	is 644 mode_after 644 snapshot save --mount "$M1" "$WORK/backup"
check_modes "snapshot export" 'snapshot export "$WORK/backup"'
check "status leaves its output open" is 644 mode_after 644 status --mount "$M1"
check "invite prints into a pipe" eval 'invite_at 1 | cmp - "$WORK/line"'
must "the node stops" stop_daemon "$WORK/n1/node.data"
check_modes export 'export --data-dir "$WORK/n1/node.data"'

finish
