#!/bin/sh
#
# Follows the README in a Debian testing, to meet new libraries, compilers and tools
# before users do. The ordinary user installs and builds, with uutils as on Ubuntu 26.04.
# Root reuses the result, with GNU's coreutils and then with uutils.
#
# Usage: run.sh DIR [SCENARIO...]      SCENARIO: user, root, uutils, busybox or shared
#
# The system stays in DIR (see prepare.sh). All scenarios need the build of "user".

. "$(dirname "$0")/../../integration/lib/lib.sh"

[ "$(id -u)" = 0 ] || skip_all "debootstrap needs root"
HERE=$(cd "$(dirname "$0")" && pwd)
ENTER=$HERE/../../lib/enter.sh
DEBIAN=$(realpath -m "${1:?a directory}")
export DEBIAN
shift
[ $# != 0 ] || set -- user root uutils busybox shared

# online ACCOUNT SCRIPT
online() {
	"$ENTER" "$DEBIAN" "$@"
}

# offline ACCOUNT SCRIPT: with a network of its own, where all ports are free.
offline() {
	unshare --net sh -c 'ip link set lo up && exec "$@"' sh "$ENTER" "$DEBIAN" "$@"
}

# integration ACCOUNT TEST: runs a command line in tests/integration.
integration() {
	offline "$1" 'export STRICT_TESTS=true TOOLS=$PWD/build/tests/tools
		export HUFFLERAFT=$PWD/build/fs/huffleraft HUFFCTL=$PWD/build/fs/huffctl
		cd tests/integration; lib/isolated.sh '"$2" >"$WORK/tap" 2>&1 && return
	grep -v '^ok' "$WORK/tap"
	return 1
}

# readme_commands ACCOUNT [DIR]: each command gets only the packages that it asks for.
# DIR comes first in PATH.
readme_commands() {
	path=${2:+"PATH=$2:\$PATH;"}
	must "the dependencies are installed" online "$1" "$path .ci/install"
	check "$scenario: examples/quickstart.sh succeeds" \
		offline "$1" "$path examples/quickstart.sh; examples/quickstart.sh --stop"
	must "the tests' dependencies are installed" online "$1" "$path .ci/install lint"
	check "$scenario: tests/run.sh --all passes beside the quickstart's nodes, and leaves them alone" \
		offline "$1" "$path"'examples/quickstart.sh >/dev/null
		revision=$(cat build/quickstart/m1/.revision)
		tests/run.sh --all
		test "$revision" = "$(cat build/quickstart/m1/.revision)"'
	cp "$OUTPUT" "$DEBIAN/$scenario.log"
	tail -n 1 "$OUTPUT" | sed 's/^/# /'
}

# other_programs NAME
other_programs() {
	must "$1 is installed" offline root "test -x /opt/$1/cat"
	for account in user root; do
		check "$1, $account: the transcript for one machine runs" \
			integration "$account" "admin/by_hand.sh /opt/$1"
		check "$1, $account: control files and overwritten values are read whole" \
			integration "$account" "posix/copiers.sh /opt/$1"
	done
	must "the build is staged" \
		offline root 'meson install -C build --no-rebuild --destdir /opt/staged'
	check "$1: the transcript for three machines runs" \
		"$HERE/../../integration/lib/isolated.sh" "$HERE/machines.sh" "/opt/$1"
}

# Fedora and Arch have no libraft.a. This only links again.
shared_libraft() {
	offline root 'library=$(cc -print-file-name=libraft.a)
		configure() { meson setup --reconfigure --clearcache build >/dev/null; }
		mv "$library" "$library.hidden"
		trap "mv $library.hidden $library; configure" EXIT
		configure
		meson test -C build --quiet --print-errorlogs embed by_hand
		readelf -d build/fs/huffleraft | grep -F libraft.so'
}

must "the system is prepared" "$HERE/prepare.sh" "$DEBIAN"
for scenario; do
	case $scenario in
	user) readme_commands user /opt/uutils ;;
	root)
		readme_commands root
		check "root: only lints are skipped" \
			is "" sed -n '/which the lint needs/d; /^skipped/p' "$DEBIAN/root.log"
		;;
	uutils)
		other_programs uutils
		readme_commands root /opt/uutils
		check "uutils: only lints and steps that need GNU's programs are skipped" is "" sed -En \
			'/which the lint needs|^skipped \(this (cp|dd|timeout) /d; /^skipped/p' "$DEBIAN/uutils.log"
		;;
	busybox) other_programs busybox ;;
	shared) check "the daemon and the library work with a shared libraft" shared_libraft ;;
	*) must "$scenario is a scenario" false ;;
	esac
done
offline root 'dpkg-query -W busybox coreutils gcc libfuse3-dev rust-coreutils systemd' |
	sed 's/^/# /'
finish
