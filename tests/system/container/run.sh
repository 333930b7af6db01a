#!/bin/sh
#
# Runs the README's two commands in a plain container, on a fresh clone of the last
# commit at /app. The systems and the commands' output stay in DIR.
#
# Usage: run.sh DIR [SCENARIO...]
#
#   root       in Debian 13
#   user       without sudo or strace, in the system that "root" has left
#   libraries  as root in Debian 11, which lacks the libraries

# shellcheck disable=SC2016 # The inner shells expand their scripts.
. "$(dirname "$0")/../../integration/lib/lib.sh"

[ "$(id -u)" = 0 ] || skip_all "debootstrap needs root"
HERE=$(cd "$(dirname "$0")" && pwd)
git -C "$HERE" rev-parse HEAD >"$OUTPUT" 2>&1 || skip_all "there is no repository to clone"
DIR=$(realpath -m "${1:?a directory}")
shift
[ $# != 0 ] || set -- root user libraries

# as ACCOUNT SCRIPT
as() {
	"$HERE/enter.sh" "$DEBIAN" "$@"
}

clone_for() {
	rm -rf --one-file-system "$DEBIAN/system/app" &&
		git clone -q --no-hardlinks "$HERE/../../.." "$DEBIAN/system/app" &&
		as root "chown -R $1: /app"
}

# readme_commands ACCOUNT
readme_commands() {
	log=$DIR/$scenario
	must "the tree is cloned" clone_for "$1"
	check "$scenario: examples/quickstart.sh succeeds" as "$1" examples/quickstart.sh
	cp "$OUTPUT" "$log-quickstart.log"
	check "$scenario: the quickstart says why it cannot mount" \
		grep 'because there is no /dev/fuse' "$log-quickstart.log"
	check "$scenario: five embedded nodes survive the loss of their leader" \
		grep 'get name = four nodes' "$log-quickstart.log"
	check "$scenario: tests/run.sh passes" as "$1" tests/run.sh
	cp "$OUTPUT" "$log-tests.log"
	check "$scenario: the last line counts over 1000 passes, and the skipped tests" eval \
		'tail -n 1 "$log-tests.log" | grep -E "^[0-9]{4,} passed, 0 failed, [0-9]+ skipped$"'
	tail -n 1 "$log-tests.log" | sed 's/^/# /'
}

sources_and_services() {
	(cd "$DEBIAN/system/etc" && cat apt/sources.list && ls apt/sources.list.d &&
		find rc?.d -name 'K*')
}

for scenario; do
	DEBIAN=$DIR/trixie
	case $scenario in
	root)
		must "Debian 13 is prepared" "$HERE/prepare.sh" "$DIR" trixie
		before=$(sources_and_services)
		readme_commands root
		check "root: the quickstart lists what it installs" \
			grep 'Running apt-get install gcc' "$log-quickstart.log"
		check "root: no source is added, and no service is disabled" \
			is "$before" sources_and_services
		;;
	user)
		must "an optional tool is removed" as root 'dpkg --purge strace'
		readme_commands user
		;;
	libraries)
		DEBIAN=$DIR/bullseye
		must "Debian 11 is prepared" "$HERE/prepare.sh" "$DIR" bullseye
		readme_commands root
		;;
	*) must "$scenario is a scenario" false ;;
	esac
done
finish
