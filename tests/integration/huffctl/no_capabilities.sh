#!/bin/sh
#
# Checks that root without capabilities, as in a container, is an ordinary user.

. "$(dirname "$0")/../lib/lib.sh"
. "$(dirname "$0")/../lib/background_lib.sh"

need_fuse
[ "$(id -u)" = 0 ] || skip_all "this needs root"

WEAK="setpriv --inh-caps -all --bounding-set -all"

weak() {
	# shellcheck disable=SC2086 # A list of words.
	limit $WEAK "$@"
}

# is_denied SCRIPT: runs the script in the mount.
is_denied() {
	fails_with "Permission denied" weak bash -c "cd '$MNT' && $1"
}

fill() {
	in_shell sh 'cd "$1" && mkdir -m 700 app own && echo hunter2 >app/key && chown -R 4100 app' "$MNT"
}

hides_secret() {
	ctl get -r "$MNT" >"$WORK/all" && fails weak "$HUFFCTL" get -r "$MNT" >"$WORK/some" 2>&1 &&
		hides hunter2 "$WORK/all" "$WORK/some"
}

must "a node starts" start_node
must "an account has a secret" fill
must "the kernel keeps root out without capabilities" is_denied 'cat app/key'

check "get -r does not show the secret" hides_secret
check "put is denied" exits_with 77 "app/key" weak "$HUFFCTL" put "$MNT/app/key" other
check "the secret is unchanged" holds "$MNT/app/key" hunter2
for file in .snapshot .watch .ctl/tree .ctl/events .ctl/log .ctl/fingerprints; do
	check "$file cannot be read" is_denied ": <$file"
done
for file in .txn .leader .ctl/config .ctl/forget; do
	check "$file cannot be written" is_denied ": >>$file"
done
check "the past cannot be listed" is_denied 'ls .rev'
check "no member can be added" is_denied 'mkdir .join/127.0.0.1:1'
check "huffctl names the missing capability" exits_with 77 CAP_DAC_OVERRIDE weak "$HUFFCTL" log "$MNT"
check "a refused backup names the capability" exits_with 77 CAP_DAC_OVERRIDE \
	weak "$HUFFCTL" snapshot save --mount "$MNT" "$WORK/backup"

check "it can read the status" weak "$HUFFCTL" status "$MNT"
check "it can put its own key" weak "$HUFFCTL" put "$MNT/own/key" first
check "get -r shows its own key" exits_with 0 first weak "$HUFFCTL" get -r "$MNT/own"
# shellcheck disable=SC2086 # A list of words.
background watch $WEAK "$HUFFCTL" watch "$MNT/own" -- cat "$MNT/own/key"
must "its watch starts" prints watch first
must "its key changes" ctl put "$MNT/own/key" second
check "its watch sees the change" prints watch second
must "its watch ends" ends_on watch TERM 143

check "CAP_DAC_OVERRIDE alone suffices for the history" exits_with 0 app/key \
	limit setpriv --inh-caps -all --bounding-set -all,+dac_override "$HUFFCTL" log "$MNT/app"
must "root saves a backup" ctl_here snapshot save "$WORK/backup"
check "the backup has the mode 600" is 600 stat -c %a "$WORK/backup"

finish
