# shellcheck shell=sh
# Gives a test its own copy of a system directory; source after lib.sh. It needs isolated.sh.

# cover_directory DIR: mounts an empty tmpfs on DIR. The source tree and the programs stay
# visible if they lie below it.
cover_directory() {
	cover=$(mktemp -d "$WORK/cover-XXXXXX") && mount -t tmpfs -o mode=755 tmpfs "$cover" || return 1
	for needed in "$(cd "$(dirname "$0")/../../.." && pwd)" "${TOOLS%/tests/tools}" \
		"${HUFFLERAFT%/*}" "${HUFFCTL%/*}"; do
		below=${needed#"$1"/}
		[ "$below" != "$needed" ] || continue
		mkdir -p "$cover/$below" && mount --rbind "$needed" "$cover/$below" || return 1
	done
	mount --move "$cover" "$1"
}
