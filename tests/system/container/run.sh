#!/bin/sh
#
# Runs the README's two commands in a plain container, on a fresh clone of the last
# commit at /app. The systems and the commands' output stay in DIR.
#
# Usage: run.sh DIR [SCENARIO...]
#
#   forky-root       in a new Debian 14, with one bad apt source
#   forky-user       without sudo or strace, in the system that root has left
#   forky-meson      the README's packages and plain Meson instead, as root and with a
#                    /dev/fuse that is of no use
#   trixie-fallback  as root in Debian 13, which lacks the compiler

# shellcheck disable=SC2016 # The inner shells expand their scripts.
. "$(dirname "$0")/../../integration/lib/lib.sh"

[ "$(id -u)" = 0 ] || skip_all "debootstrap needs root"
HERE=$(cd "$(dirname "$0")" && pwd)
git -C "$HERE" rev-parse HEAD >"$OUTPUT" 2>&1 || skip_all "there is no repository to clone"
DIR=$(realpath -m "${1:?a directory}")
shift
[ $# != 0 ] || set -- forky-meson forky-root forky-user trixie-fallback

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
	must "unshare is refused" fails_with 'not permitted' as "$1" 'unshare true'
	check "$scenario: examples/quickstart.sh succeeds" as "$1" examples/quickstart.sh
	cp "$OUTPUT" "$log-quickstart.log"
	check "$scenario: the quickstart says why it cannot mount" \
		grep 'because there is no /dev/fuse' "$log-quickstart.log"
	check "$scenario: five embedded nodes survive the loss of their leader" \
		grep 'get name = four nodes' "$log-quickstart.log"
	check "$scenario: tests/run.sh --all passes" as "$1" 'tests/run.sh --all'
	cp "$OUTPUT" "$log-tests.log"
	check "$scenario: the last line counts over 1000 passes, and the skipped tests" eval \
		'tail -n 1 "$log-tests.log" | grep -E "^[0-9]{4,} passed, 0 failed, [0-9]+ skipped$"'
	check "$scenario: the tests show their progress" eval \
		'sed "1,/^running the tests/d" "$log-tests.log" | grep -E "^  [0-9]+ of [0-9]+$"'
	check "$scenario: the summary fits on a screen" \
		test "$(sed -n '/ ok$/,$p' "$log-tests.log" | wc -l)" -le 24
	tail -n 1 "$log-tests.log" | sed 's/^/# /'
}

# by_hand PATTERN: runs the matching commands of the README's build, as root.
by_hand() {
	commands=$(sed -n '/^## Build/,/^```$/p' "$DEBIAN/system/app/README.md" |
		sed -z 's/\\\n//g' | grep -oE "$1") && as root "$commands"
}

install_by_hand() {
	echo 'APT::Get::Assume-Yes "true";' >"$DEBIAN/system/etc/apt/apt.conf.d/yes"
	as root 'apt-get update' && by_hand 'apt install gcc.*'
}

plain_meson() {
	must "the tree is cloned" clone_for root
	must "the container has /dev/fuse" mknod -m 666 "$DEBIAN/system/dev/fuse" c 10 229
	must "the README's packages are installed" install_by_hand
	check "$scenario: meson test passes right after meson setup" by_hand '^meson (setup|test).*'
	cp "$OUTPUT" "$DIR/$scenario.log"
	check "$scenario: over 200 test programs have passed" grep -E '^Ok: +[2-9][0-9]{2}' "$DIR/$scenario.log"
	check "$scenario: the tests that mount say why they are skipped" \
		grep -q 'SKIP the capability SYS_ADMIN' "$DEBIAN/system/app/build/meson-logs/testlog.txt"
	check "$scenario: meson compile builds the rest" by_hand '^meson compile.*'
}

sources_and_services() {
	(cd "$DEBIAN/system/etc" && cat apt/sources.list && ls apt/sources.list.d &&
		find rc?.d -name 'K*')
}

for scenario; do
	release=${scenario%-*}
	DEBIAN=$DIR/$release
	case $scenario in
	*-root)
		must "$release is prepared" "$HERE/prepare.sh" "$DIR" "$release"
		must "the tree is cloned" clone_for root
		check "$scenario: without a network, the quickstart names the cause" \
			exits_with 1 'apt cannot fetch its package lists' \
			unshare --net "$HERE/enter.sh" "$DEBIAN" root examples/quickstart.sh
		sed -i "1i deb cdrom:[Debian DVD]/ $release main" "$DEBIAN/system/etc/apt/sources.list"
		before=$(sources_and_services)
		readme_commands root
		check "$scenario: the quickstart warns of the bad source" \
			grep 'E: .*cdrom' "$log-quickstart.log"
		check "$scenario: the quickstart lists what it installs" \
			grep 'Running apt-get install gcc' "$log-quickstart.log"
		check "$scenario: no source is added, and no service is disabled" \
			is "$before" sources_and_services
		;;
	*-user)
		must "an optional tool is removed" as root 'dpkg --purge strace'
		readme_commands user
		;;
	*-fallback)
		must "$release is prepared" "$HERE/prepare.sh" "$DIR" "$release"
		readme_commands root
		;;
	*-meson)
		must "$release is prepared" "$HERE/prepare.sh" "$DIR" "$release"
		plain_meson
		;;
	*) must "$scenario is a scenario" false ;;
	esac
done
finish
