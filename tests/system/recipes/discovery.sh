#!/bin/sh
#
# Runs root's command of "Service discovery" in docs/use/keys.md on a terminal.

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

# Types the command, and Ctrl-C once the script has printed everything.
type_keys() {
	documented "Service discovery" 3 && poll test -e "$HOME_DIR/printed" >&2 && printf '\003' &&
		poll not on 1 pgrep --uid app >/dev/null && touch "$WORK/ended"
	echo exit
}

use_terminal() {
	type_keys | on 1 env TERM=xterm script --quiet --command 'bash --norc' /dev/null
}

must "a machine creates a cluster" eval 'stage_build && install_build 1 && on 1 huffctl init'
must "the account has its script" prepare_account
use_terminal >"$WORK/terminal" 2>&1
check "git does not wait in a pager" test -e "$HOME_DIR/printed"
check "Ctrl-C ends a script that hangs" test -e "$WORK/ended"

finish
