#!/bin/sh
#
# Runs an account's script after changes, on a terminal: as "React to changes" in
# docs/use/keys.md says, and through root, as the manual of 0.17.0 did.

. "$(dirname "$0")/../../integration/lib/lib.sh"
. "$(dirname "$0")/recipe_lib.sh"

HOME_DIR=$WORK/root1/srv/app

# The script prints more than a screen, through the default pager and a configured one, and then hangs.
prepare_account() {
	run 1 'useradd --create-home --home-dir /srv/app app; mkdir -p /mnt/kv/app/web' &&
		write_file 1 /srv/app/update <<-'END'
			cd && seq 500 >long
			git diff --no-index /dev/null long
			git -c core.pager='sleep 1000; cat' diff --no-index /dev/null long
			touch printed
			sleep 1000
		END
}

# type_keys COMMAND: types it, and Ctrl-C once the script has printed everything.
type_keys() {
	echo "$1" && poll test -e "$HOME_DIR/printed" >&2 && printf '\003' &&
		poll not on 1 sh -c 'ps -u app -o comm= | grep -vx bash' >/dev/null && touch "$WORK/ended"
	echo exit
}

# use_terminal SHELL COMMAND
use_terminal() {
	rm -f "$HOME_DIR/printed" "$WORK/ended"
	type_keys "$2" | on 1 env TERM=xterm script --quiet --command "$1" /dev/null
} >>"$WORK/terminal" 2>&1

must "a machine creates a cluster" eval 'stage_build && install_build 1 && on 1 huffctl init'
must "the account has its script" prepare_account
use_terminal 'bash --norc' \
	'huffctl watch /mnt/kv/app/web -- runuser --pty -u app -- env PAGER=cat GIT_PAGER=cat sh ~app/update </dev/null'
check "git does not wait in a pager" test -e "$HOME_DIR/printed"
check "Ctrl-C ends a script that hangs" test -e "$WORK/ended"

must "the script prints nothing now" run 1 "sed -i /^git/d /srv/app/update"
use_terminal 'setpriv --reuid app --regid app --init-groups --reset-env bash --norc' "$(documented "React to changes")"
check "the account's own watch runs the script" test -e "$HOME_DIR/printed"
check "Ctrl-C ends that watch and the script" test -e "$WORK/ended"

finish
