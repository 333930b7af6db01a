# shellcheck shell=sh
# Runs a test as an unprivileged user; source before lib.sh.

# rerun_as_user [ARGUMENT...]: if this is root, runs the test again as the user
# nobody, with a world-writable /dev/fuse, and exits. Returns if it cannot.
rerun_as_user() {
	[ "$(id -u)" = 0 ] && unshare -m true 2>/dev/null || return 0
	home=$(mktemp -d "${TMPDIR:-/tmp}/huffleraft-user-XXXXXX")
	trap 'rm -rf "$home"' EXIT
	trap 'exit 1' INT TERM HUP
	# That user may not be able to read the source tree or the build.
	mkdir "$home/tmp"
	cp -r "$(dirname "$0")/../lib" "$home"
	cp -r "$(dirname "$0")" "$home/scripts"
	[ -z "${HUFFLERAFT:-}" ] || cp "$HUFFLERAFT" "$home/huffleraft"
	[ -z "${HUFFCTL:-}" ] || cp "$HUFFCTL" "$home/huffctl"
	[ -z "${TOOLS:-}" ] || cp "$TOOLS"/*.so "$home"
	chmod 755 "$home"
	chown 65534:65534 "$home/tmp"
	mknod -m 666 "$home/fuse" c 10 229 2>/dev/null || return 0
	# shellcheck disable=SC2016 # The inner shell expands it.
	unshare -m sh -c 'mount --bind "$0/fuse" /dev/fuse &&
		exec setpriv --reuid 65534 --regid 65534 --clear-groups \
			env HOME="$0/tmp" TMPDIR="$0/tmp" TOOLS="${TOOLS:+$0}" \
			HUFFLERAFT="$0/huffleraft" HUFFCTL="$0/huffctl" sh "$@"' \
		"$home" "$home/scripts/$(basename "$0")" "$@"
	exit
}
