#!/usr/bin/env bash
#
# Builds and tests in a Debian 14, for a machine that lacks GCC 16 or the libraries.
# examples/quickstart.sh and tests/run.sh call it when .ci/install exits with 3. It
# shares build/release, or $BUILD/release, with release.sh. Needs root or sudo.
#
# Nothing of that system stays mounted, also after Ctrl-C, and the next run repeats the
# interrupted step. In a container that forbids namespaces, the system is a plain chroot,
# and the tests that need /proc are skipped. Where nothing can be mounted, the quickstart
# runs its embedded nodes in that system.
#
# Usage: fallback.sh explain          say what the other commands do to this machine
#        fallback.sh programs         build the static programs, in release/work/bin
#        fallback.sh example          build and run examples/five_nodes.c
#        fallback.sh test SUITE...    run tests/run.sh on a copy of this tree, in
#                                     release/work/system; the set-up prints to stderr

set -euo pipefail
umask 022

top=$(cd "$(dirname "$0")/.." && pwd)
release=forky
. "$top/packaging/root_lib.sh"
BUILD=$(realpath -m "${BUILD:-$top/build}")

case ${1:-} in
explain)
	cat <<-END
		This system lacks GCC 16 or a library, so the work is done as root in a private Debian 14.
		That installs debootstrap and fuse3 here, downloads about 300 MB and takes 4 GB.
		To build natively instead, press Ctrl-C, and run .ci/install to see what is missing.
		For a container, the image debian:forky is quicker, because it has all that is needed.
		To delete the Debian later, run: sudo rm -rf $(printf %q "$BUILD/release")
	END
	exit
	;;
programs | example | test) "$top/.ci/install" fallback >&2 ;;
*)
	echo "usage: $0 explain|programs|example|test [SUITE...]" >&2
	exit 2
	;;
esac

mkdir -p "$BUILD" # Before sudo, so that it belongs to the user.
[ "$(id -u)" = 0 ] ||
	exec sudo env BUILD="$BUILD" STRICT_TESTS="${STRICT_TESTS:-}" \
		${http_proxy:+"http_proxy=$http_proxy"} "$0" "$@"
PATH=$PATH:/usr/sbin:/sbin
mkdir -p "$BUILD/release/work"
cd "$BUILD/release/work"

if [ "$1" = programs ]; then
	arch=$(uname -m | sed 's/x86_64/amd64/; s/aarch64/arm64/')
	"$top/packaging/release.sh" --no-sources "$arch"
	ln -sfn "$arch"/result/*/root/usr/local/bin bin
	exit
fi

make_system() {
	copy_base_for_tests system
	cp "$top/.ci/install" system/install
	inside system '/install tests'
}

exec 9>lock
flock 9
step base "$release" >&2
step system "$(sha256sum <"$top/.ci/install")" >&2
copy_sources system/srv/huffleraft "${TEST_SOURCES[@]}"
chmod -R a+rX system/srv/huffleraft # Some tests act as another user.
if [ "$1" = example ]; then
	inside system 'cd /srv/huffleraft
		{ tests/lib/configure.sh /build && meson compile -C /build examples/five_nodes; } >&2
		/build/examples/five_nodes' 9>&-
	exit
fi

enter=("$top/tests/lib/enter.sh" . root)
"${enter[@]}" true 2>/dev/null || enter=(inside system) # A container forbids pivot_root.
# The path that the run itself prints is valid only inside.
echo "The output continues in $PWD/system/build/tests*.log."
"${enter[@]}" 'cd /srv/huffleraft; exec env LANG=C.UTF-8 "$@"' \
	BUILD=/build STRICT_TESTS="${STRICT_TESTS:-}" tests/run.sh "${@:2}" 9>&- |
	sed -u '/^The full output is in/d'
