#!/bin/sh
#
# Wraps a test in a chroot that has no /proc. It skips the scripts, whose shells and
# tools need /proc, and the programs that name it.
#
# Usage: without_proc.sh TEST [ARGUMENT...]

case $1 in
*/lint/*.sh) status=77 ;; # The lints print no TAP.
*.sh) status=0 ;;
*)
	# Nearly every program has the path of store/base/pin.h, and can do without it.
	LC_ALL=C grep -qaP '(?<![a-z])/proc/(?!thread-self/fd/)' "$1" || exec "$@"
	status=0
	;;
esac
echo "1..0 # SKIP /proc is not mounted"
exit "$status"
