#!/bin/sh
#
# Runs the README's two commands as a user with sudo, on a Debian that cannot install
# the compiler. Each stage is first interrupted, and the next run must recover.
#
# Usage: run.sh DIR bullseye|trixie [SUITE...]

. "$(dirname "$0")/../../integration/lib/lib.sh"

[ "$(id -u)" = 0 ] || skip_all "debootstrap needs root"
HERE=$(cd "$(dirname "$0")" && pwd)
RELEASE=${2:?a Debian release}
DEBIAN=$(realpath -m "$1/$RELEASE")
TREE=$DEBIAN/system/srv/huffleraft
shift 2

as_user() {
	"$HERE/../../lib/enter.sh" "$DEBIAN" user "$1"
}

# interrupt COMMAND STAGE PATTERN
interrupt() {
	check "$1: Ctrl-C while $2 leaves no mount and no process" \
		as_user "STAGE='$3' tests/system/fallback/interrupt.sh '$1'"
}

# Only the bootstrap needs this machine's keyring and debootstrap.
bootstrap() {
	as_user 'mkdir -p build/old && cd build/old
		sudo top=/srv/huffleraft release=forky \
			bash -ec ". \$top/packaging/root_lib.sh; make_base; copy_base new
				inside new \"apt-get update\""'
}

# Ubuntu 22.04 has Debian's keyring of 2021, and a debootstrap that creates /bin first.
imitate_ubuntu() (
	cd "$DEBIAN/system/usr/share" &&
		cp keyrings/debian-archive-bullseye-stable.gpg keyrings/debian-archive-keyring.gpg &&
		rm -f debootstrap/scripts/forky &&
		sed -i '/^\tmerge_usr$/d; s/^\textract /\tsetup_merged_usr\n&/' \
			debootstrap/scripts/debian-common &&
		grep setup_merged_usr debootstrap/scripts/debian-common
)

must "the system is prepared" "$HERE/prepare.sh" "$DEBIAN" "$RELEASE"
# The system shares this machine's network.
sed -i "s/^base_port=[0-9]*/base_port=$(free_port 4)/" "$TREE/examples/quickstart.sh"

interrupt examples/quickstart.sh "debootstrap installs" '^dpkg --force-depends'
interrupt examples/quickstart.sh "libraries are installed" '^/usr/bin/dpkg .*--unpack.*--recursive'
interrupt examples/quickstart.sh "it compiles" '^/usr/bin/ninja'
must "the quickstart's nodes run as the user, and stop" as_user 'examples/quickstart.sh
	pgrep -u user -x huffleraft
	echo hi >build/quickstart/m1/greeting
	grep hi build/quickstart/m2/greeting
	examples/quickstart.sh --stop
	! grep huffleraft/build /proc/self/mounts'
cp "$OUTPUT" "$DEBIAN/quickstart.log"
check "the printed PATH has huffctl" \
	as_user "$(grep -o 'PATH=.*' "$DEBIAN/quickstart.log"); huffctl --version"
check "a second quickstart builds nothing" as_user 'examples/quickstart.sh
	examples/quickstart.sh --stop
	! grep ^ninja: build/quickstart.log'

interrupt tests/run.sh "packages are installed" '^/usr/bin/dpkg .*--unpack.*--recursive'
interrupt tests/run.sh "it compiles" '^/usr/bin/ninja'
interrupt "tests/run.sh shell" "nodes run" '^/build/fs/huffleraft '
check "tests/run.sh passes" as_user "tests/run.sh $*"
cp "$OUTPUT" "$DEBIAN/tests.log"
check "the last line of tests/run.sh has the totals" \
	eval 'tail -n 1 "$DEBIAN/tests.log" | grep "^[1-9][0-9]* passed, 0 failed"'
[ "$FAILED" = 0 ] || finish # Keep the logs.
check "after the printed command, the user can delete build/" \
	as_user "$(grep -o 'sudo rm .*' "$DEBIAN/quickstart.log"); rm -r build"

if [ "$RELEASE" = bullseye ]; then
	must "Ubuntu 22.04 is imitated" imitate_ubuntu
	check "an old keyring and an old debootstrap can create Debian 14" bootstrap
	base64 "$DEBIAN/system/usr/share/keyrings/debian-archive-keyring.gpg" \
		>"$TREE/packaging/trixie.key"
	check "a release that the included key has not signed is refused" \
		fails_with "signed by unknown key" bootstrap
fi
finish
